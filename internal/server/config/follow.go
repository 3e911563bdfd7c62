package config

import (
	"crypto/tls"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/miruvor/miruvor/internal/api/etcdclient"
	"github.com/miruvor/miruvor/internal/net/certs"
	"github.com/miruvor/miruvor/internal/node/datadir"
)

// source returns how to reach the cluster that is followed. An endpoint without a scheme has TLS
// if any file for it is set.
func (r *resolver) source() (o etcdclient.Options) {
	files, hasPassword := r.FollowCerts, false
	hasTLS := files.Authority != "" || files.Cert != ""
	var err error
	o.Endpoints, err = etcdclient.ParseEndpoints(r.Follow, hasTLS)
	r.refuseIf(err != nil, "--follow: %v", err)
	o.User, o.Password, hasPassword = strings.Cut(r.FollowUser, ":")
	r.refuseIf(r.FollowUser != "" && !hasPassword, "--follow-user must be name:password")
	if len(r.Follow) > 0 && (r.InitialShards > 1 || len(r.SplitAt) > 0) {
		// An old primary starts only with the settings of its founding, and has keys to save.
		_, err := os.Stat(filepath.Join(r.Dir, datadir.DescriptionFile))
		r.refuseIf(err != nil, "--follow needs a cluster with one shard: remove --initial-shards "+
			"and --split-at, and split it after the promotion")
	}
	if (files.Cert == "") != (files.Key == "") {
		r.refuseIf(true, "--follow-cert and --follow-key go together")
	} else if hasTLS {
		o.TLS, err = sourceTLS(files)
		r.refuseIf(err != nil, "--follow-cacert, --follow-cert: %v", err)
	}
	return o
}

// sourceTLS reads the certificate for each connection: a standby outlives it.
func sourceTLS(files certs.Files) (*tls.Config, error) {
	config, err := (&certs.ClientOptions{Files: files}).Config()
	if err == nil && files.Cert != "" {
		config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			set, err := certs.Load(files)
			if err != nil {
				return nil, fmt.Errorf("--follow-cert: %w", err)
			}
			return set.Cert, nil
		}
	}
	return config, err
}
