package backup

import (
	"bytes"
	"errors"
	"io"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/kv"
)

// FuzzRead passes arbitrary files to the reader. It must refuse them or return their
// right size, and never fail otherwise.
func FuzzRead(f *testing.F) {
	for _, file := range sampleFiles(f) {
		f.Add(file)
	}
	f.Fuzz(func(t *testing.T, file []byte) {
		sum, err := Read("f", bytes.NewReader(file), Sink{})
		switch {
		case err == nil && sum.Bytes != int64(len(file)):
			t.Errorf("%d bytes of %d", sum.Bytes, len(file))
		case err != nil && !errors.Is(err, kv.ErrCorrupt) && !errors.Is(err, kv.ErrInvalid):
			t.Error(err)
		}
		if _, err2 := ReadHistory("f", bytes.NewReader(file), Sink{}); err == nil && err2 == nil {
			t.Error("it is both a backup and a history")
		}
	})
}

// FuzzSpoilt changes some bytes of a backup, or truncates it: any changed file is
// refused, with the offset.
func FuzzSpoilt(f *testing.F) {
	files := sampleFiles(f)
	f.Add(uint8(0), uint16(0), []byte{1})
	f.Add(uint8(1), uint16(70), []byte{0x80, 0, 1})
	f.Add(uint8(1), uint16(300), []byte(nil))
	f.Fuzz(func(t *testing.T, file uint8, at uint16, change []byte) {
		whole := files[int(file)%len(files)]
		begin := int(at) % len(whole)
		spoilt := bytes.Clone(whole)
		if len(change) == 0 {
			spoilt = spoilt[:begin]
		}
		for i := range min(len(change), len(spoilt)-begin) {
			spoilt[begin+i] ^= change[i]
		}
		if bytes.Equal(spoilt, whole) {
			return
		}
		_, err := Read("f", bytes.NewReader(spoilt), Sink{})
		newer := errors.Is(err, kv.ErrInvalid)
		if !newer && (!errors.Is(err, kv.ErrCorrupt) || !strings.Contains(err.Error(), "offset")) {
			t.Fatalf("%x at %d: %v", change, begin, err)
		}
	})
}

// FuzzRecords passes arbitrary bodies to the decoders; in a file a checksum protects
// them. A body that they accept is encoded to the same bytes.
func FuzzRecords(f *testing.F) {
	f.Add(appendKey(nil, &kv.KeyValue{
		Key: []byte("k"), Value: []byte("v"),
		CreateRevision: 3, ModRevision: 300, Version: 2, Lease: 9,
	}))
	f.Add(appendLease(nil, &kv.Lease{ID: 7, Granted: 60, TTL: 59}))
	f.Add(appendChange(nil, &kv.Event{
		KV: kv.KeyValue{Key: []byte("k"), ModRevision: 300}, Deleted: true,
	}))
	f.Add(appendTenant(nil, &Tenant{Name: "a", Shard: kv.FirstTenant, Revision: 3, QuotaBytes: 9}))
	f.Add(appendEnd(nil, 300, 1, 64))
	f.Add([]byte(`{"revision":1,"enabled":false,"users":[{"name":"ann"}]}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		check := func(what string, d *decoder, again []byte) {
			if used := body[:len(body)-len(d.buf)]; d.problem == "" && !bytes.Equal(again, used) {
				t.Errorf("%s: %x is encoded again as %x", what, used, again)
			}
		}
		d := &decoder{buf: body}
		e := decodeChange(d)
		check("change", d, appendChange(nil, &e))
		d = &decoder{buf: body}
		k := decodeKey(d)
		check("key", d, appendKey(nil, &k))
		d = &decoder{buf: body}
		l := decodeLease(d)
		check("lease", d, appendLease(nil, &l))
		d = &decoder{buf: body}
		tenant := decodeTenant(d)
		check("tenant", d, appendTenant(nil, &tenant))
		d = &decoder{buf: body}
		tables := decodeUsers(d)
		again, err := appendUsers(nil, tables)
		if err != nil {
			t.Error(err)
		}
		check("users", d, again)
		d = &decoder{buf: body}
		keys, leases := decodeEnd(d)
		check("end", d, appendEnd(nil, keys, leases, int64(sectorBytes-len(body)%sectorBytes)))
	})
}

// FuzzHeaders passes arbitrary headers of files and blocks to the decoders.
func FuzzHeaders(f *testing.F) {
	f.Add(appendHeader(nil, Header{Cluster: 1, Revision: 2, Time: milliTime(3)}, versionPlain))
	f.Add(append(appendBlockHeader(nil, kindKeys, 1, []byte("body")), make([]byte, headerBytes)...))
	f.Fuzz(func(t *testing.T, buf []byte) {
		if len(buf) < headerBytes {
			return
		}
		if h, format, problem := decodeHeader(buf[:headerBytes]); problem == "" {
			if again := appendHeader(nil, h, format); !bytes.Equal(again, buf[:headerBytes]) {
				t.Errorf("%x is encoded again as %x", buf, again)
			}
		}
		if h, problem := decodeBlockHeader(buf[:blockHeaderBytes]); problem == "" &&
			(h.size == 0 || h.size > blockBytesMax || h.kind == 0) {
			t.Errorf("taken: %+v", h)
		}
	})
}

// sampleUsers are the users and roles of the last sample.
var sampleUsers = auth.Tables{
	Revision: 5, Enabled: true, TokenKey: []byte("secret"),
	Users: []auth.User{
		{Name: "ann", PasswordHash: []byte("hash"), Roles: []string{"reader"}},
		{Name: "root", Roles: []string{"root"}},
	},
	Roles: []auth.Role{{Name: "reader", Permissions: []auth.Permission{
		{Key: []byte("a"), RangeEnd: []byte("b"), Access: auth.Read},
	}}},
}

// sampleFiles returns small backups, the second with keys and leases, the third also
// with users.
func sampleFiles(tb testing.TB) [][]byte {
	tb.Helper()
	var files [][]byte
	for i := range 3 {
		var out bytes.Buffer
		var users *auth.Tables
		n := min(i, 1)
		if i == 2 {
			users = &sampleUsers
		}
		w, err := newWriter(&out, Header{
			Cluster: 0x0102030405060708, Revision: 700, Time: time.UnixMilli(1_767_323_045_006),
		}, users)
		if err != nil {
			tb.Fatal(err)
		}
		for i := range n * 2 {
			k := &kv.KeyValue{
				Key: []byte{'a', byte(i)}, Value: []byte("value"),
				CreateRevision: 300, ModRevision: kv.Revision(300 + i*300),
				Version: int64(1 + i), Lease: kv.LeaseID(i * 7),
			}
			if err := w.key(k); err != nil {
				tb.Fatal(err)
			}
		}
		for i := range n {
			if err := w.lease(&kv.Lease{ID: 7, Granted: 600, TTL: int64(59 + i)}); err != nil {
				tb.Fatal(err)
			}
		}
		if err := w.finish(&Summary{}); err != nil {
			tb.Fatal(err)
		}
		files = append(files, out.Bytes())
	}
	return files
}

// FuzzJournal replays a journal with arbitrary records under valid checksums.
func FuzzJournal(f *testing.F) {
	shard := strconv.Itoa(int(kv.FirstTenant))
	catalog := `{"tenants":{"a":{"name":"a","shard":` + shard + `},"b":null}}`
	f.Add(catalog, `{"name":"a","shard":`+shard+`,"after":2,"revision":2,"has_base":true}`)
	f.Add(catalog, `{"shard":`+shard+`,"after":1,"revision":2,"granted":[7]}`)
	f.Add(catalog, `{"after":3}`)
	f.Add("[", "")
	f.Fuzz(func(t *testing.T, catalog, span string) {
		var start, journal bytes.Buffer
		h, k := Header{Revision: 1}, kv.KeyValue{Key: []byte("k"), Version: 1}
		k.CreateRevision, k.ModRevision = 2, 2
		first, _ := startWriter(&start, h, versionPlain)
		out, _ := startWriter(&journal, h, versionJournal)
		p := NewReplay("", Target{Revision: 1, Time: time.Unix(1, 0)})
		defer p.Close()
		err := errors.Join(
			out.single(kindCatalog, []byte(catalog)), out.single(kindSpan, []byte(span)),
			out.change(&kv.Event{KV: k}), out.finish(&Summary{}), first.finish(&Summary{}),
			p.Start("start", &start, DefaultPart|TenantParts), p.ContinueTenants("f", &journal),
		)
		if err == nil {
			_, err = p.Write(io.Discard)
		}
		if err != nil && !errors.Is(err, kv.ErrCorrupt) {
			t.Error(err)
		}
	})
}
