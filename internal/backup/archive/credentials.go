package archive

import (
	"errors"
	"strings"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/miruvor/miruvor/internal/notation"
)

// keys provides the access keys from AWS's variables, or else from its files. They are
// read again after a minute, so that new ones work without a restart.
type keys struct {
	getenv func(string) string
	read   time.Time
}

var _ credentials.Provider = (*keys)(nil)

const keysTTL = time.Minute

// Retrieve implements credentials.Provider.
func (k *keys) Retrieve() (credentials.Value, error) { return k.RetrieveWithCredContext(nil) }

// RetrieveWithCredContext implements credentials.Provider.
func (k *keys) RetrieveWithCredContext(*credentials.CredContext) (credentials.Value, error) {
	k.read = time.Now()
	v := credentials.Value{
		AccessKeyID:     k.variable("AWS_ACCESS_KEY_ID"),
		SecretAccessKey: k.variable("AWS_SECRET_ACCESS_KEY"),
		SessionToken:    k.variable("AWS_SESSION_TOKEN"),
		SignerType:      credentials.SignatureV4,
	}
	if v.AccessKeyID == "" || v.SecretAccessKey == "" {
		profile := readProfile(k.getenv)
		v.AccessKeyID = profile["aws_access_key_id"]
		v.SecretAccessKey = profile["aws_secret_access_key"]
		v.SessionToken = profile["aws_session_token"]
	}
	if v.AccessKeyID == "" || v.SecretAccessKey == "" {
		return credentials.Value{}, errors.New("there are no keys for the store: set " +
			"AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or write them to ~/.aws/credentials. " +
			"For a cloud's role, set " + CredentialsEnv + " to web-identity, container or instance")
	}
	return v, nil
}

// variable returns the content of the file that NAME_FILE names, or else the variable NAME. A
// file can change while the process runs. It may be missing: most secrets have no session token.
func (k *keys) variable(name string) string {
	if text, err := notation.ReadText(k.getenv(name + "_FILE")); err == nil {
		return strings.TrimSpace(string(text))
	}
	return strings.TrimSpace(k.getenv(name)) // it may come from a file too
}

// IsExpired implements credentials.Provider.
func (k *keys) IsExpired() bool { return time.Since(k.read) > keysTTL }
