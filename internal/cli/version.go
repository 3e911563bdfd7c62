package cli

import (
	"fmt"
	"io"
	"regexp"
	"runtime"
	"runtime/debug"

	"github.com/spf13/cobra"
)

// release is the version of this source.
const release = "0.3.0-dev"

// version returns the release, and the commit if the binary was built from one.
func version() string {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return release
	}
	return versionOf(info)
}

// pseudoVersion matches the version that go install gives to a commit without a tag,
// such as v0.0.0-20261224013000-0123456789ab.
var pseudoVersion = regexp.MustCompile(`[-.]\d{14}-([0-9a-f]{12})$`)

func versionOf(info *debug.BuildInfo) string {
	revision, modified := "", ""
	if match := pseudoVersion.FindStringSubmatch(info.Main.Version); match != nil {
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
	return release + revision + modified
}

const platform = runtime.GOOS + "/" + runtime.GOARCH

// printVersion prints the version as text.
func printVersion(w io.Writer) error {
	_, err := fmt.Fprintf(w, "miruvor %s (%s, %s)\n", version(), runtime.Version(), platform)
	return err
}

func newVersion() *cobra.Command {
	output := newChoice(outputTable, outputJSON)
	cmd := &cobra.Command{
		Use:   "version",
		Short: "Print the version",
		Args:  cobra.ExactArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if output.value == outputJSON {
				return printJSON(cmd.OutOrStdout(), map[string]string{
					"version": version(), "go": runtime.Version(), "platform": platform,
				})
			}
			return printVersion(cmd.OutOrStdout())
		},
	}
	addChoice(cmd, output, "output", "o", "form of the answer")
	return cmd
}
