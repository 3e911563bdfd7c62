package config

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"

	"github.com/miruvor/miruvor/internal/api/etcdclient"
	"github.com/miruvor/miruvor/internal/net/certs"
	"github.com/miruvor/miruvor/internal/node/datadir"
	"github.com/miruvor/miruvor/internal/notation"
)

// source returns how to reach the cluster that is followed. An endpoint without a scheme has TLS
// if any file for it is set.
func (r *resolver) source() (o etcdclient.Options) {
	files, hasPassword := sourceFiles{r.FollowCerts, r.FollowUserFile}, false
	var err error
	o.Endpoints, err = etcdclient.ParseEndpoints(r.Follow, files.hasTLS())
	r.refuseIf(err != nil, "--follow: %v", err)
	o.User, o.Password, hasPassword = strings.Cut(r.FollowUser, ":")
	r.refuseIf(r.FollowUser != "" && !hasPassword, "--follow-user must be name:password")
	r.refuseIf(r.FollowUser != "" && files.user != "",
		"--follow-user and --follow-user-file exclude each other")
	r.refuseIf(isReadByAll(files.user), "--follow-user-file: every user may read %s; give it to "+
		"the node's user, and run chmod 600 on it", files.user)
	if len(r.Follow) > 0 && (r.InitialShards > 1 || len(r.SplitAt) > 0) {
		// An old primary starts only with the settings of its founding, and has keys to save.
		_, err := os.Stat(filepath.Join(r.Dir, datadir.DescriptionFile))
		r.refuseIf(err != nil, "--follow needs a cluster with one shard: remove --initial-shards "+
			"and --split-at, and split it after the promotion")
	}
	if (files.Cert == "") != (files.Key == "") {
		r.refuseIf(true, "--follow-cert and --follow-key go together")
	} else if files != (sourceFiles{}) {
		err = files.read(&o)
		o.Reread = files.read
		r.refuseIf(err != nil, "%v", err)
	}
	return o
}

// sourceFiles have the credentials for the source. A standby outlives them.
type sourceFiles struct {
	certs.Files
	user string
}

func (f sourceFiles) hasTLS() bool { return f.Authority != "" || f.Cert != "" }

// read implements etcdclient.Options.Reread.
func (f sourceFiles) read(o *etcdclient.Options) (err error) {
	if f.hasTLS() {
		if o.TLS, err = (&certs.ClientOptions{Files: f.Files}).Config(); err != nil {
			return fmt.Errorf("--follow-cacert, --follow-cert: %w", err)
		}
	}
	if f.user == "" {
		return nil
	}
	text, err := notation.ReadText(f.user)
	if err != nil {
		return fmt.Errorf("--follow-user-file: %w", err)
	}
	line := strings.TrimRight(string(text), "\r\n")
	o.User, o.Password, _ = strings.Cut(line, ":")
	if o.User == "" || o.User == line || strings.Contains(line, "\n") {
		return fmt.Errorf("--follow-user-file: %s must have one line, name:password", f.user)
	}
	return nil
}

// isReadByAll reports whether every user of the machine may read a file. Windows has no such mode.
func isReadByAll(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode()&0o004 != 0 && runtime.GOOS != "windows"
}
