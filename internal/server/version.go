package server

import (
	"runtime/debug"

	"github.com/miruvor/miruvor/internal/lazy"
)

// Release is the version of this source.
const Release = "0.5.0-dev"

// Version returns the release, and the commit if the binary was built from one.
func Version() string {
	info, ok := debug.ReadBuildInfo()
	if !ok || info.Main.Path != "github.com/miruvor/miruvor" { // the commit would be the host's
		return Release
	}
	return versionOf(info)
}

// pseudoVersion matches the version that go install gives to a commit without a tag,
// such as v0.0.0-20261224013000-0123456789ab.
var pseudoVersion = lazy.Regexp(`[-.]\d{14}-([0-9a-f]{12})$`)

func versionOf(info *debug.BuildInfo) string {
	revision, modified := "", ""
	if match := pseudoVersion().FindStringSubmatch(info.Main.Version); match != nil {
		revision = "+" + match[1]
	}
	for _, setting := range info.Settings {
		switch {
		case setting.Key == "vcs.revision":
			revision = "+" + setting.Value[:min(len(setting.Value), 12)]
		case setting.Key == "vcs.modified" && setting.Value == "true":
			modified = ".modified"
		}
	}
	return Release + revision + modified
}
