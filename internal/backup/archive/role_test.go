package archive

import (
	"context"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"
)

// fakeCloud serves all three sources of credentials, and a store that accepts only the newest.
type fakeCloud struct {
	store  fakeS3
	issued atomic.Int32
	isDown atomic.Bool
}

// ServeHTTP implements http.Handler.
func (c *fakeCloud) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	const roles = credentials.DefaultIAMSecurityCredsPath
	expires := time.Now().Add(time.Hour).Format(time.RFC3339)
	switch path := r.URL.Path; {
	case r.Header.Get("X-Amz-Security-Token") == fmt.Sprint(c.issued.Load()):
		c.store.ServeHTTP(w, r)
	case strings.HasPrefix(path, "/bucket"):
		refuse(w, http.StatusBadRequest, "ExpiredToken")
	case c.isDown.Load():
		refuse(w, http.StatusServiceUnavailable, "Down")
	case path == credentials.TokenPath:
		fmt.Fprint(w, "proof")
	case path == roles:
		fmt.Fprint(w, "backups")
	case path == roles+"backups" && r.Header.Get(credentials.TokenRequestHeader) == "proof",
		path == "/container" && r.Header.Get("Authorization") == "proof":
		fmt.Fprintf(w, `{"Code": "Success", "AccessKeyId": "id", "SecretAccessKey": "secret",
			"Token": "%d", "Expiration": %q}`, c.issued.Add(1), expires)
	case path == "/sts" && r.FormValue("WebIdentityToken") == "proof":
		fmt.Fprintf(w, `<AssumeRoleWithWebIdentityResponse
			xmlns="https://sts.amazonaws.com/doc/2011-06-15/"><AssumeRoleWithWebIdentityResult>
			<Credentials><AccessKeyId>id</AccessKeyId><SecretAccessKey>secret</SecretAccessKey>
			<SessionToken>%d</SessionToken><Expiration>%s</Expiration></Credentials>
			</AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>`,
			c.issued.Add(1), expires)
	default:
		refuse(w, http.StatusForbidden, "AccessDenied")
	}
}

// newFakeCloud sets the variables of a source, and points all endpoints at a new fakeCloud.
func newFakeCloud(t *testing.T, source string) (_ *fakeCloud, address string) {
	t.Helper()
	c := &fakeCloud{store: fakeS3{objects: map[string][]byte{}, uploads: map[string]*fakeUpload{}}}
	server := httptest.NewServer(c)
	t.Cleanup(server.Close)
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "AWS_") {
			t.Setenv(name, "")
		}
	}
	token := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(token, []byte("proof\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("AWS_ENDPOINT_URL_STS", server.URL+"/sts")
	t.Setenv("AWS_EC2_METADATA_SERVICE_ENDPOINT", server.URL+"/")
	t.Setenv("AWS_EC2_METADATA_DISABLED", fmt.Sprint(source != sourceInstance))
	switch source {
	case sourceWebIdentity:
		t.Setenv("AWS_WEB_IDENTITY_TOKEN_FILE", token)
	case sourceContainer:
		t.Setenv("AWS_CONTAINER_CREDENTIALS_FULL_URI", server.URL+"/container")
		t.Setenv("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", token)
	}
	return c, "s3://bucket?endpoint=" + server.URL
}

// confinedRole returns a bucket, and its role, which can connect only to the bucket's server.
func confinedRole(t *testing.T, address string, variables ...string) (*bucket, *role) {
	t.Helper()
	a, err := newBucket(address, environment(t, variables...))
	if err != nil {
		t.Fatal(err)
	}
	b := a.(*bucket)
	r := b.provider.(*role)
	r.iam.Client.Transport.(tokenTrimmer).DialContext = func(
		_ context.Context, network, to string,
	) (net.Conn, error) {
		if to != b.at.endpoint.Host {
			return nil, fmt.Errorf("%s is not the test's server", to)
		}
		return net.Dial(network, to)
	}
	return b, r
}

func TestRoles(t *testing.T) {
	for _, source := range []string{sourceWebIdentity, sourceContainer, sourceInstance} {
		t.Run(source, func(t *testing.T) {
			cloud, address := newFakeCloud(t, source)
			b, r := confinedRole(t, address+"&credentials="+source)
			list := func(when string, issued int32) {
				t.Helper()
				if _, err := b.List(t.Context()); err != nil || cloud.issued.Load() != issued {
					t.Fatalf("%s: %d credentials issued, %v", when, cloud.issued.Load(), err)
				}
			}
			list("at first", 1)
			list("while they are fresh", 1)
			err := b.Create(t.Context(), "name", 0, func(io.Writer) error {
				r.iam.SetExpiration(time.Time{}, 0)
				return nil
			})
			if err != nil {
				t.Fatal(err)
			}
			list("after they were due during an upload", 2)

			cloud.isDown.Store(true)
			r.iam.SetExpiration(time.Time{}, 0)
			list("while they are due but valid, and the source is down", 2)
			r.last.Expiration, r.retry = time.Time{}, time.Time{}
			if _, err = b.List(t.Context()); !errors.Is(err, errUnavailable) ||
				!strings.HasPrefix(err.Error(), "no "+source+" credentials: ") {
				t.Errorf("after they have expired: %v", err)
			}
			cloud.isDown.Store(false)
			list("when the source is back", 3)
		})
	}
}

func TestCABundle(t *testing.T) {
	cloud, _ := newFakeCloud(t, sourceWebIdentity)
	server := httptest.NewTLSServer(cloud)
	defer server.Close()
	t.Setenv("AWS_ENDPOINT_URL_STS", server.URL+"/sts")
	address := "s3://bucket?credentials=web-identity&endpoint=" + server.URL
	bundle := filepath.Join(t.TempDir(), "ca.pem")
	if _, err := newBucket(address, environment(t, "AWS_CA_BUNDLE", bundle)); err == nil {
		t.Error("a missing bundle is ignored")
	}
	text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	if err := os.WriteFile(bundle, text, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{"", bundle} {
		b, _ := confinedRole(t, address, "AWS_CA_BUNDLE", path)
		if _, err := b.List(t.Context()); (err == nil) != (path == bundle) {
			t.Errorf("with the bundle %q: %v", path, err)
		}
	}
}

func TestARoleIsUsedOnlyIfAskedFor(t *testing.T) {
	for _, c := range []struct {
		option, variable string
		want             bool
	}{{"", "", false}, {"", "container", true}, {"&credentials=keys", "container", false}} {
		a, err := newBucket("s3://bucket?endpoint=http://127.0.0.1"+c.option,
			environment(t, CredentialsEnv, c.variable, "AWS_WEB_IDENTITY_TOKEN_FILE", "token"))
		if err != nil {
			t.Fatal(err)
		}
		if _, got := a.(*bucket).provider.(*role); got != c.want {
			t.Errorf("%+v: uses a role: %v", c, got)
		}
	}
}

func TestNoSourceReplacesAnother(t *testing.T) {
	for _, c := range []struct{ source, set, want string }{
		{sourceWebIdentity, "AWS_ROLE_ARN", "AWS_WEB_IDENTITY_TOKEN_FILE is not set"},
		{sourceWebIdentity, "AWS_WEB_IDENTITY_TOKEN_FILE", "set AWS_ENDPOINT_URL_STS"},
		{sourceContainer, "AWS_ROLE_ARN", "neither"},
		{sourceContainer, "AWS_WEB_IDENTITY_TOKEN_FILE", "choose web-identity"},
		{sourceInstance, "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", "choose container"},
		{sourceInstance, "AWS_EC2_METADATA_DISABLED", "is true"},
		{"iam", "AWS_ROLE_ARN", "one of keys, web-identity"},
	} {
		getenv := environment(t, c.set, "true")
		at, err := parseBucket("s3://b?endpoint=http://127.0.0.1&credentials="+c.source, getenv)
		if err == nil {
			_, err = at.roleEndpoint(getenv)
		}
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
