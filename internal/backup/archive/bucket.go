package archive

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/net/certs"
	"github.com/miruvor/miruvor/internal/notation"
)

// bucket is an archive in a bucket of an S3 store, below a prefix.
type bucket struct {
	at     bucketAddress
	client minio.Core
	// credentials caches what provider returns.
	credentials *credentials.Credentials
	// provider and transport are the client's. Tests change how they dial.
	provider  credentials.Provider
	transport *http.Transport
}

func newBucket(address string, getenv func(string) string) (Archive, error) {
	at, err := parseBucket(address, getenv)
	if err != nil {
		return nil, err
	}
	lookup := minio.BucketLookupAuto
	if at.pathStyle != nil && *at.pathStyle {
		lookup = minio.BucketLookupPath
	} else if at.pathStyle != nil {
		lookup = minio.BucketLookupDNS
	}
	isTLS := at.endpoint.Scheme == "https"
	transport, err := minio.DefaultTransport(isTLS)
	if err != nil {
		return nil, err
	}
	transport.ResponseHeaderTimeout = 0 // each request has a watchdog
	roots, err := rootsWith(at.caBundle)
	if err != nil {
		return nil, kv.Invalid("AWS_CA_BUNDLE or ca_bundle is %s: %v", at.caBundle, err)
	}
	if isTLS && roots != nil {
		transport.TLSClientConfig.RootCAs = roots
	}
	var provider credentials.Provider = &keys{getenv: getenv}
	if at.credentials != sourceKeys {
		provider = newRole(at, roots)
	}
	cached := credentials.New(provider)
	client, err := minio.New(at.endpoint.Host, &minio.Options{
		Creds: cached, Secure: isTLS, Transport: transport,
		Region: at.region, BucketLookup: lookup, MaxRetries: retriesMax,
	})
	if err != nil {
		return nil, kv.Invalid("%v", err)
	}
	return &bucket{at, minio.Core{Client: client}, cached, provider, transport}, nil
}

// rootsWith returns the system's CAs and those in a file, or nil for "".
func rootsWith(bundle string) (roots *x509.CertPool, err error) {
	if bundle == "" {
		return nil, nil
	}
	text, err := notation.ReadText(bundle)
	if err != nil {
		return nil, err
	}
	if roots, err = x509.SystemCertPool(); err != nil {
		roots = x509.NewCertPool()
	}
	found, err := certs.Parse(text)
	for _, cert := range found {
		roots.AddCert(cert)
	}
	return roots, err
}

// retriesMax is how often a request is tried, over some seconds.
const retriesMax = 6

// String implements Archive.
func (b *bucket) String() string { return b.at.String() }

// explain translates the error of a request into terms of the settings. The result is
// errUnavailable if another try may succeed.
func (b *bucket) explain(ctx context.Context, err error) error {
	if err == nil {
		return nil
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if lost, ok := errors.AsType[*url.Error](err); ok {
		return kv.Because(errUnavailable, "no answer from %s: %v", b.at.endpoint.Host, lost.Err)
	}
	problem, ok := errors.AsType[minio.ErrorResponse](err)
	if !ok {
		return err
	}
	meaning := problem.Message
	switch problem.Code {
	case minio.NoSuchBucket:
		meaning = fmt.Sprintf("there is no bucket %s; it is not created", b.at.bucket)
	case minio.InvalidAccessKeyID, minio.SignatureDoesNotMatch:
		meaning = "the store does not accept " + b.describeCredentials()
	case minio.AccessDenied:
		meaning = "the store does not allow that with " + b.describeCredentials()
	}
	if problem.Code == "ExpiredToken" { // earlier than this machine's clock says
		b.credentials.Expire()
		err = errUnavailable
	}
	if problem.StatusCode >= http.StatusInternalServerError ||
		problem.StatusCode == http.StatusTooManyRequests || problem.Code == "RequestTimeout" {
		err = errUnavailable
	}
	return kv.Because(err, "%s: %s (%s)", b.at.endpoint.Host, meaning,
		cmp.Or(problem.Code, "error"))
}

func (b *bucket) describeCredentials() string {
	if b.at.credentials == sourceKeys {
		return "the keys of AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or of AWS's files"
	}
	return "the role's " + b.at.credentials + " credentials"
}

// List implements Archive.
func (b *bucket) List(ctx context.Context) ([]File, error) {
	ctx, dog := b.watch(ctx, answerTimeout)
	defer dog.stop()
	var files []File
	names := map[string]bool{}
	for o := range b.client.ListObjectsIter(ctx, b.at.bucket, minio.ListObjectsOptions{
		Prefix: b.at.prefix + namePrefix,
	}) {
		if o.Err != nil {
			return nil, b.explain(ctx, o.Err)
		}
		dog.reset()
		name := o.Key[len(b.at.prefix):]
		names[name] = true
		if file, ok := parseName(name); ok {
			file.Bytes = o.Size
			files = append(files, file)
		}
	}
	return listed(files, names), context.Cause(ctx)
}

// Remove implements Archive.
func (b *bucket) Remove(ctx context.Context, name string) error {
	ctx, dog := b.watch(ctx, answerTimeout)
	defer dog.stop()
	return b.explain(ctx, b.client.RemoveObject(ctx, b.at.bucket, b.at.prefix+name,
		minio.RemoveObjectOptions{}))
}

// RemoveUnfinished implements Archive.
func (b *bucket) RemoveUnfinished(ctx context.Context, of Owner, before time.Time) error {
	const atOnce = 1000
	ctx, dog := b.watch(ctx, answerTimeout)
	defer dog.stop()
	for key, id := "", ""; ; {
		found, err := b.client.ListMultipartUploads(ctx, b.at.bucket, b.at.prefix+namePrefix,
			key, id, "", atOnce)
		if err != nil {
			return b.explain(ctx, err)
		}
		for _, u := range found.Uploads {
			dog.reset()
			ours := of.owns(u.Key[min(len(b.at.prefix), len(u.Key)):])
			if !ours || !u.Initiated.Before(before) {
				continue
			}
			err := b.client.AbortMultipartUpload(ctx, b.at.bucket, u.Key, u.UploadID)
			if err != nil && minio.ToErrorResponse(err).Code != minio.NoSuchUpload {
				return b.explain(ctx, err)
			}
		}
		if !found.IsTruncated || found.NextKeyMarker == key && found.NextUploadIDMarker == id {
			return nil
		}
		key, id = found.NextKeyMarker, found.NextUploadIDMarker
	}
}
