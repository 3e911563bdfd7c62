package archive

import (
	"bytes"
	"context"
	"crypto/md5"
	"encoding/base64"
	"io"
	"sync"

	"github.com/minio/minio-go/v7"
)

const (
	// partBytesMin is the size of the parts of an upload. One of them is in memory at a time.
	partBytesMin = 16 << 20
	// partBytesMax is S3's maximum object size divided by its maximum number of parts.
	partBytesMax = 525 << 20
	partsMax     = 10_000
)

// partBytes is the size of the parts of an upload of about size bytes.
func partBytes(size int64) uint64 {
	return uint64(min(max(size/partsMax+1, partBytesMin), partBytesMax))
}

// upload is a multipart upload.
type upload struct {
	*bucket
	ctx     context.Context
	key, id string
	// part is sent when it has reached its capacity.
	part []byte
	sent []minio.CompletePart
}

// Create implements Archive.
func (b *bucket) Create(
	ctx context.Context, name string, size int64, fill func(io.Writer) error,
) error {
	u := &upload{bucket: b, ctx: ctx, key: b.at.prefix + name}
	if err := u.begin(); err != nil {
		return err
	}
	u.part = make([]byte, 0, partBytes(size))
	err := fill(u)
	if err == nil {
		err = u.complete()
	}
	if err != nil {
		u.abort()
	}
	return err
}

func (u *upload) begin() (err error) {
	ctx, dog := u.watch(u.ctx, answerTimeout)
	defer dog.stop()
	u.id, err = u.client.NewMultipartUpload(ctx, u.at.bucket, u.key, minio.PutObjectOptions{})
	return u.explain(ctx, err)
}

// Write implements io.Writer.
func (u *upload) Write(p []byte) (n int, err error) {
	for n < len(p) {
		if len(u.part) == cap(u.part) {
			if err := retry(u.ctx, uploadRetryFor, u.sendPart); err != nil {
				return n, err
			}
		}
		room := min(cap(u.part)-len(u.part), len(p)-n)
		u.part, n = append(u.part, p[n:n+room]...), n+room
	}
	return n, nil
}

// sendPart sends a part with its MD5. A bucket with Object Lock refuses one without a checksum.
func (u *upload) sendPart() error {
	ctx, dog := u.watch(u.ctx, partTimeout)
	defer dog.stop()
	body := &partReader{from: bytes.NewReader(u.part), dog: dog}
	defer body.release()
	sum, number := md5.Sum(u.part), len(u.sent)+1
	part, err := u.client.PutObjectPart(ctx, u.at.bucket, u.key, u.id, number, body,
		int64(len(u.part)),
		minio.PutObjectPartOptions{Md5Base64: base64.StdEncoding.EncodeToString(sum[:])})
	if err != nil {
		return u.explain(ctx, err)
	}
	u.sent = append(u.sent, minio.CompletePart{PartNumber: number, ETag: part.ETag})
	u.part = u.part[:0]
	return nil
}

// complete sends the last part and completes the upload.
func (u *upload) complete() error {
	if err := retry(u.ctx, uploadRetryFor, u.sendPart); err != nil {
		return err
	}
	return retry(u.ctx, uploadRetryFor, func() error {
		ctx, dog := u.watch(u.ctx, completeTimeout)
		defer dog.stop()
		_, err := u.client.CompleteMultipartUpload(ctx, u.at.bucket, u.key, u.id, u.sent,
			minio.PutObjectOptions{})
		return u.explain(ctx, err)
	})
}

// abort removes the parts. If that fails, RemoveUnfinished does so later.
func (u *upload) abort() {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(u.ctx), abortTimeout)
	defer cancel()
	_ = u.client.AbortMultipartUpload(ctx, u.at.bucket, u.key, u.id)
}

// partReader is the body of a request. Each read resets the watchdog.
type partReader struct {
	mu   sync.Mutex
	from *bytes.Reader
	dog  watchdog
}

// Read implements io.Reader.
func (r *partReader) Read(p []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.dog.reset()
	return r.from.Read(p)
}

// release lets the part be reused: net/http may read a body after the request has returned.
func (r *partReader) release() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.from.Reset(nil)
}
