package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/miruvor/miruvor/internal/kv"
)

// download reads an object. If the connection breaks or stalls, it resumes. It returns
// io.EOF only at the end of the object, so that a good backup is never mistaken for a
// truncated one.
type download struct {
	*bucket
	ctx  context.Context
	name string
	// object is the metadata from the first response. Its Size is -1 if unknown.
	object *minio.ObjectInfo
	offset int64
	// body is the current response, nil between two. It has skip bytes before offset.
	body io.ReadCloser
	skip int64
	dog  watchdog
	// err is returned by all further reads.
	err error
}

// Open implements Archive.
func (b *bucket) Open(ctx context.Context, name string) (io.ReadCloser, int64, error) {
	d := &download{bucket: b, ctx: ctx, name: name}
	begun := time.Now()
	err := d.request()
	if err != nil && time.Since(begun) >= downloadTimeout { // the client has retried other errors
		err = d.request()
	}
	if err != nil {
		return nil, 0, err
	}
	return d, d.object.Size, nil
}

// request asks for the object from offset on.
func (d *download) request() error {
	var opts minio.GetObjectOptions
	if d.offset > 0 {
		opts.Set("Range", fmt.Sprintf("bytes=%d-", d.offset))
	}
	ctx, dog := d.watch(d.ctx, downloadTimeout)
	body, info, header, err := d.client.GetObject(ctx, d.at.bucket, d.at.prefix+d.name, opts)
	if err != nil {
		defer dog.stop()
		if minio.ToErrorResponse(err).Code == minio.NoSuchKey {
			return fmt.Errorf("%w: there is no %s in %s", fs.ErrNotExist, d.name, d.bucket)
		}
		return d.explain(ctx, err)
	}
	dog.pause()
	d.body, d.dog, d.skip, d.object = body, dog, 0, cmp.Or(d.object, &info)
	if info.ETag != d.object.ETag {
		return errors.New("the object was replaced during the download")
	}
	if header.Get("Content-Range") == "" { // a store or proxy may ignore Range
		d.skip = d.offset
	}
	return nil
}

// Read implements io.Reader.
func (d *download) Read(p []byte) (n int, _ error) {
	if d.err != nil || len(p) == 0 {
		return 0, d.err
	}
	d.err = retry(d.ctx, downloadRetryFor, func() (err error) {
		if d.body == nil {
			if err := d.request(); err != nil {
				return err
			}
		}
		n, err = d.readBody(p)
		return err
	})
	return n, d.err
}

// readBody reads from the current response, and closes it if it fails.
func (d *download) readBody(p []byte) (n int, err error) {
	defer d.dog.pause() // the caller may take its time
	for d.dog.reset(); d.skip > 0 && err == nil; d.dog.reset() {
		n, err = d.body.Read(p[:min(int64(len(p)), d.skip)])
		d.skip, n = d.skip-int64(n), 0
	}
	if err == nil {
		n, err = d.body.Read(p)
		d.offset += int64(n)
	}
	switch size := d.object.Size; {
	case d.offset == size, size < 0 && errors.Is(err, io.EOF):
		return n, io.EOF
	case err == nil:
		return n, nil
	}
	if _ = d.Close(); n > 0 {
		return n, nil
	}
	return 0, kv.Because(errUnavailable, "the download from %s broke off: %v",
		d.at.endpoint.Host, err)
}

// Close implements io.Closer.
func (d *download) Close() error {
	if d.body != nil {
		_ = d.body.Close() // nothing more is needed of it
		d.dog.stop()
		d.body = nil
	}
	return nil
}
