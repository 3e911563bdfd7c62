package grpcserver_test

import (
	"bytes"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc/codes"

	"github.com/miruvor/miruvor/internal/net/grpcserver"
)

// Each stream gets no window, and has 11 MiB of empty messages waiting. The third is too many.
func TestQueuedRequestsAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limit := &fakeLimit{most: 30 << 20, ended: map[codes.Code]int{}}
		_, dial := servePipes(t, &echo{}, grpcserver.Options{Admitter: limit})
		r := rawFrames(t, dial())
		r.greet(http2.Setting{ID: http2.SettingInitialWindowSize, Val: 0})
		go func() { _, _ = io.Copy(io.Discard, r.conn) }()
		for _, id := range []uint32{1, 3, 5} {
			r.headers(id, false, chatFields)
			for range 60 {
				r.must(r.WriteData(id, false, bytes.Repeat(make([]byte, 5), 3000)))
				synctest.Wait()
			}
		}
		const waiting = 60 * 3000
		limit.check(t, 2*(1+64*waiting), map[codes.Code]int{codes.Canceled: 1})
		r.must(r.conn.Close())
		synctest.Wait()
		limit.check(t, 0, map[codes.Code]int{codes.Canceled: 3})
	})
}

// A stream counts long metadata and the length of its message, and ends if the rest does not come.
func TestUnfinishedMessageEndsItsStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limit := &fakeLimit{most: 1 << 20, ended: map[codes.Code]int{}}
		_, dial := servePipes(t, &echo{}, grpcserver.Options{Admitter: limit})
		r := rawFrames(t, dial())
		r.greet()
		go func() { _, _ = io.Copy(io.Discard, r.conn) }()
		long := hpack.HeaderField{Name: "long", Value: strings.Repeat("a", 5000)}
		r.headers(1, false, append(slices.Clone(chatFields), long))
		r.must(r.WriteData(1, false, []byte{0, 0, 1, 0, 0, 1}))
		time.Sleep(19 * time.Second)
		limit.mu.Lock()
		if limit.live < 5000+1<<16 {
			t.Errorf("%d bytes are counted", limit.live)
		}
		limit.mu.Unlock()
		time.Sleep(2 * time.Second)
		limit.check(t, 0, map[codes.Code]int{codes.Canceled: 1})
	})
}
