package archive

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"sync"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/miruvor/miruvor/internal/kv"
)

// bucket is an archive in a bucket of an S3 store, below a prefix.
type bucket struct {
	at     bucketAddress
	client minio.Core
}

const (
	// partBytesMin is the size of the parts of an upload. One of them is in memory at a time.
	partBytesMin = 16 << 20
	// partBytesMax is S3's largest object in S3's highest number of parts.
	partBytesMax = 525 << 20
	partsMax     = 10_000
	// silenceMax is how long a store may take for any step before it is given up. Some copy
	// all parts of an upload to complete it.
	silenceMax = 15 * time.Minute
)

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
	transport.ResponseHeaderTimeout = silenceMax
	client, err := minio.New(at.endpoint.Host, &minio.Options{
		Creds: credentials.New(&keys{getenv: getenv}), Secure: isTLS, Transport: transport,
		Region: at.region, BucketLookup: lookup, MaxRetries: retriesMax,
	})
	if err != nil {
		return nil, kv.Invalid("%v", err)
	}
	return &bucket{at, minio.Core{Client: client}}, nil
}

// retriesMax is how often a request is tried, over some seconds.
const retriesMax = 6

// String implements Archive.
func (b *bucket) String() string { return b.at.String() }

// explain translates the store's error into terms of the settings.
func (b *bucket) explain(err error) error {
	if err == nil {
		return nil
	}
	if lost, ok := errors.AsType[*url.Error](err); ok {
		return fmt.Errorf("no answer from %s: %w", b.at.endpoint.Host, lost.Err)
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
		meaning = "the store does not accept the keys of AWS_ACCESS_KEY_ID and " +
			"AWS_SECRET_ACCESS_KEY, or of AWS's files"
	case minio.AccessDenied:
		meaning = "the keys may not do that, or there are none: they come from " +
			"AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or from ~/.aws/credentials"
	}
	return fmt.Errorf("%s: %s (%s)", b.at.endpoint.Host, meaning, first(problem.Code, "error"))
}

// List implements Archive.
func (b *bucket) List(ctx context.Context) ([]File, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel() // ends the listing
	var files []File
	for o := range b.client.Client.ListObjects(ctx, b.at.bucket, minio.ListObjectsOptions{
		Prefix: b.at.prefix + namePrefix,
	}) {
		if o.Err != nil {
			return nil, b.explain(o.Err)
		}
		if file, ok := parseName(o.Key[len(b.at.prefix):]); ok {
			file.Bytes = o.Size
			files = append(files, file)
		}
	}
	return sorted(files), context.Cause(ctx)
}

// Create implements Archive.
func (b *bucket) Create(
	ctx context.Context, name string, size int64, fill func(io.Writer) error,
) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	silent := time.AfterFunc(silenceMax, func() {
		cancel(fmt.Errorf("%s has taken nothing for %v", b.at.endpoint.Host, silenceMax))
	})
	defer silent.Stop()
	beat := func() { silent.Reset(silenceMax) }
	r, w := io.Pipe()
	var filling sync.WaitGroup
	var failed error
	filling.Go(func() {
		failed = fill(&beatingWriter{w, beat})
		w.CloseWithError(failed)
	})
	uploaded := make(chan error, 1)
	go func() {
		_, err := b.client.Client.PutObject(ctx, b.at.bucket, b.at.prefix+name, r, -1,
			minio.PutObjectOptions{
				ContentType: "application/octet-stream", PartSize: partBytes(size),
				Progress: beatingReader(beat),
			})
		uploaded <- err
	}()
	err := b.awaitUpload(ctx, uploaded)
	r.CloseWithError(errors.New("the upload has ended"))
	filling.Wait()
	switch {
	case err == nil:
		return failed // nil, or else the upload would have failed
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case failed != nil && errors.Is(err, failed):
		return failed
	}
	return b.explain(err)
}

// abortMax is the timeout for aborting a failed upload.
const abortMax = 3 * time.Second

// awaitUpload returns how an upload has ended. When ctx ends, a store that does not answer
// keeps the upload, and RemoveUnfinished finds it later: a node that stops can't wait.
func (b *bucket) awaitUpload(ctx context.Context, uploaded <-chan error) error {
	select {
	case err := <-uploaded:
		return err
	case <-ctx.Done():
	}
	select {
	case err := <-uploaded:
		return err
	case <-time.After(abortMax):
		return context.Cause(ctx)
	}
}

// partBytes is the size of the parts of an upload of about size bytes.
func partBytes(size int64) uint64 {
	return uint64(min(max(size/partsMax+1, partBytesMin), partBytesMax))
}

// beatingReader is called for each piece that is sent.
type beatingReader func()

// Read implements io.Reader.
func (r beatingReader) Read(p []byte) (int, error) {
	r()
	return len(p), nil
}

// beatingWriter calls beat for each piece that is to be sent.
type beatingWriter struct {
	to   io.Writer
	beat func()
}

// Write implements io.Writer.
func (w *beatingWriter) Write(p []byte) (int, error) {
	w.beat()
	return w.to.Write(p)
}

// Open implements Archive.
func (b *bucket) Open(ctx context.Context, name string) (io.ReadCloser, int64, error) {
	body, info, _, err := b.client.GetObject(ctx, b.at.bucket, b.at.prefix+name,
		minio.GetObjectOptions{})
	if minio.ToErrorResponse(err).Code == minio.NoSuchKey {
		return nil, 0, fmt.Errorf("%w: there is no %s in %s", os.ErrNotExist, name, b)
	}
	return body, info.Size, b.explain(err)
}

// Remove implements Archive.
func (b *bucket) Remove(ctx context.Context, name string) error {
	return b.explain(b.client.RemoveObject(ctx, b.at.bucket, b.at.prefix+name,
		minio.RemoveObjectOptions{}))
}

// RemoveUnfinished implements Archive.
func (b *bucket) RemoveUnfinished(ctx context.Context, before time.Time) error {
	const atOnce = 1000
	for key, id := "", ""; ; {
		found, err := b.client.ListMultipartUploads(ctx, b.at.bucket, b.at.prefix+namePrefix,
			key, id, "", atOnce)
		if err != nil {
			return b.explain(err)
		}
		for _, u := range found.Uploads {
			ours := isOurs(u.Key[min(len(b.at.prefix), len(u.Key)):])
			if !ours || !u.Initiated.Before(before) {
				continue
			}
			err := b.client.AbortMultipartUpload(ctx, b.at.bucket, u.Key, u.UploadID)
			if err != nil && minio.ToErrorResponse(err).Code != minio.NoSuchUpload {
				return b.explain(err)
			}
		}
		if !found.IsTruncated || found.NextKeyMarker == key && found.NextUploadIDMarker == id {
			return nil
		}
		key, id = found.NextKeyMarker, found.NextUploadIDMarker
	}
}

// keys provides the access keys from AWS's variables, or else from its files. They are
// read again after a minute, so that new ones work without a restart. No server is
// asked for keys, such as an instance's metadata service.
type keys struct {
	getenv func(string) string
	read   time.Time
}

var _ credentials.Provider = (*keys)(nil)

const keysAge = time.Minute

// Retrieve implements credentials.Provider.
func (k *keys) Retrieve() (credentials.Value, error) { return k.RetrieveWithCredContext(nil) }

// RetrieveWithCredContext implements credentials.Provider.
func (k *keys) RetrieveWithCredContext(*credentials.CredContext) (credentials.Value, error) {
	k.read = time.Now()
	v := credentials.Value{
		AccessKeyID:     k.getenv("AWS_ACCESS_KEY_ID"),
		SecretAccessKey: k.getenv("AWS_SECRET_ACCESS_KEY"),
		SessionToken:    k.getenv("AWS_SESSION_TOKEN"),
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
			"AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or write them to ~/.aws/credentials")
	}
	return v, nil
}

// IsExpired implements credentials.Provider.
func (k *keys) IsExpired() bool { return time.Since(k.read) > keysAge }
