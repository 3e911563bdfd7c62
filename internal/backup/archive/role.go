package archive

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/miruvor/miruvor/internal/kv"
)

// CredentialsEnv is the variable with the default for an address's option credentials.
const CredentialsEnv = "MIRUVOR_S3_CREDENTIALS"

// The sources of credentials.
const (
	sourceKeys        = "keys"
	sourceWebIdentity = "web-identity"
	sourceContainer   = "container"
	sourceInstance    = "instance"
)

var sources = []string{sourceKeys, sourceWebIdentity, sourceContainer, sourceInstance}

// role provides the temporary credentials of a cloud's role, from the one source that the
// address names. They are renewed after four fifths of their lifetime. The S3 client serializes
// all calls.
type role struct {
	at  bucketAddress
	iam credentials.IAM
	// last is used while it is valid if a renewal fails, which is tried again at retry.
	last  credentials.Value
	retry time.Time
}

var _ credentials.Provider = (*role)(nil)

const (
	roleTimeout    = 10 * time.Second
	roleRetryPause = 30 * time.Second
)

func newRole(at bucketAddress, roots *x509.CertPool) *role {
	transport := &http.Transport{
		DisableKeepAlives: true, TLSClientConfig: &tls.Config{RootCAs: roots},
	}
	if at.credentials == sourceWebIdentity { // the other sources are local to the machine
		transport.Proxy = http.ProxyFromEnvironment
	}
	client := &http.Client{
		Transport: tokenTrimmer{transport}, Timeout: roleTimeout,
		CheckRedirect: func(*http.Request, []*http.Request) error {
			return http.ErrUseLastResponse // tokens go to no other server
		},
	}
	return &role{at: at, iam: credentials.IAM{Client: client, Region: at.region}}
}

// tokenTrimmer removes white space around the token of a request. The library reads token files
// itself, and would send their last newline.
type tokenTrimmer struct{ *http.Transport }

// RoundTrip implements http.RoundTripper.
func (t tokenTrimmer) RoundTrip(r *http.Request) (*http.Response, error) {
	const header, field = "Authorization", "WebIdentityToken"
	r = r.Clone(r.Context())
	if token := r.Header.Get(header); token != "" {
		r.Header.Set(header, strings.TrimSpace(token))
	}
	if r.Method == http.MethodPost { // only the token service gets one
		token := strings.TrimSpace(r.PostFormValue(field))
		r.PostForm.Set(field, token)
		form := r.PostForm.Encode()
		r.Body, r.GetBody = io.NopCloser(strings.NewReader(form)), nil
		r.ContentLength = int64(len(form))
	}
	return t.Transport.RoundTrip(r)
}

// Retrieve implements credentials.Provider.
func (r *role) Retrieve() (credentials.Value, error) { return r.RetrieveWithCredContext(nil) }

// RetrieveWithCredContext implements credentials.Provider.
func (r *role) RetrieveWithCredContext(cc *credentials.CredContext) (credentials.Value, error) {
	endpoint, err := r.at.roleEndpoint(os.Getenv) // the library reads the same variables
	if err != nil {
		return credentials.Value{}, fmt.Errorf("no %s credentials: %w", r.at.credentials, err)
	}
	iam := r.iam // a bad answer must not set the time of the next renewal
	iam.Endpoint = strings.TrimSuffix(endpoint, "/")
	v, err := iam.RetrieveWithCredContext(cc)
	if err == nil && (v.AccessKeyID == "" || v.SecretAccessKey == "") {
		err = errors.New("the answer has no keys")
	}
	switch left := time.Until(r.last.Expiration); {
	case err == nil:
		r.iam, r.last = iam, v
	case left > 0:
		r.retry = time.Now().Add(min(left, roleRetryPause))
	default:
		return v, kv.Because(errUnavailable, "no %s credentials: %v", r.at.credentials, err)
	}
	return r.last, nil
}

// IsExpired implements credentials.Provider.
func (r *role) IsExpired() bool { return r.iam.IsExpired() && !time.Now().Before(r.retry) }

// roleEndpoint returns the server to ask for credentials, or "" for the source's default. The
// library picks a source by the variables, and falls back to the instance's metadata service. So
// it is an error if they select another source than the address does.
func (b *bucketAddress) roleEndpoint(getenv func(string) string) (string, error) {
	const (
		token    = "AWS_WEB_IDENTITY_TOKEN_FILE"
		full     = "AWS_CONTAINER_CREDENTIALS_FULL_URI"
		relative = "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"
	)
	hasToken, hasURI := getenv(token) != "", getenv(full)+getenv(relative) != ""
	switch source := b.credentials; {
	case source == sourceWebIdentity && !hasToken:
		return "", fmt.Errorf("%s is not set", token)
	case source == sourceWebIdentity:
		return b.stsEndpoint(getenv)
	case hasToken:
		return "", fmt.Errorf("%s is set: unset it, or choose %s", token, sourceWebIdentity)
	case source == sourceContainer && !hasURI:
		return "", fmt.Errorf("neither %s nor %s is set", full, relative)
	case source == sourceContainer:
		return "", nil
	case hasURI:
		return "", fmt.Errorf("%s or %s is set: unset it, or choose %s", full, relative,
			sourceContainer)
	case strings.EqualFold(getenv("AWS_EC2_METADATA_DISABLED"), "true"):
		return "", errors.New("AWS_EC2_METADATA_DISABLED is true")
	}
	return getenv("AWS_EC2_METADATA_SERVICE_ENDPOINT"), nil
}

// stsEndpoint returns the server that exchanges the token, or "" for Amazon's. Amazon does not get
// the token for another store.
func (b *bucketAddress) stsEndpoint(getenv func(string) string) (string, error) {
	endpoint := cmp.Or(getenv("AWS_ENDPOINT_URL_STS"), getenv("AWS_ENDPOINT_URL"))
	host := strings.TrimSuffix(b.endpoint.Hostname(), ".cn")
	if endpoint == "" && !strings.HasSuffix(host, ".amazonaws.com") {
		return "", errors.New("the store is not Amazon's: set AWS_ENDPOINT_URL_STS to the " +
			"address of its token service")
	}
	return endpoint, nil
}
