package notation

import (
	"encoding/binary"
	"fmt"
	"strings"
	"testing"
	"time"
	"unicode/utf16"
	"unicode/utf8"
)

// check reads each text of cases: what it is, or else a part of the error.
func check[T comparable](t *testing.T, read func(string) (T, error), cases map[string]any) {
	t.Helper()
	for text, want := range cases {
		got, err := read(text)
		if value, ok := want.(T); ok && err == nil && got == value {
			continue
		}
		if part, ok := want.(string); ok && err != nil && strings.Contains(err.Error(), part) {
			continue
		}
		t.Errorf("%q is %v, %v; want %v", text, got, err, want)
	}
}

func TestWholeNumbers(t *testing.T) {
	check(t, Whole, map[string]any{
		"7": int64(7), " 7 ": int64(7), "-7": int64(-7), "1_000": int64(1000), "1e3": int64(1000),
		"8.0": int64(8), "2.5e1": int64(25), "0x10": int64(16), "07": int64(7),
		// Above 2^53 a float would be another number.
		"9007199254740993": int64(9007199254740993), "9007199254740993.0": int64(9007199254740993),
		"010": "write 10", "": "whole number", "1.5": "whole number", "many": "whole number",
		"1e30": "out of range", "99999999999999999999": "out of range", "1e999999": "whole number",
	})
}

func TestSizes(t *testing.T) {
	check(t, Bytes, map[string]any{
		"8589934592": int64(8 << 30), "8GiB": int64(8 << 30), "8Gi": int64(8 << 30),
		"8 gib": int64(8 << 30), "8G": int64(8e9), "8GB": int64(8e9), "8 GB": int64(8e9),
		"1.5MiB": int64(3 << 19), "512k": int64(512_000), "100 bytes": int64(100), "0": int64(0),
		"1_000kB": int64(1e6), "8 GB free": "8589934592 or 8GiB", "big": "number of bytes",
		"GiB": "number of bytes", "99999999TiB": "out of range", "": "number of bytes",
		"0.5": "give a unit", "0.0": int64(0),
	})
}

func TestDurations(t *testing.T) {
	check(t, Duration, map[string]any{
		"5s": 5 * time.Second, "1d": 24 * time.Hour, "7d": 168 * time.Hour, "2w": 336 * time.Hour,
		"1 h": time.Hour, "1h 30m": 90 * time.Minute, "1d12h": 36 * time.Hour,
		"5 minutes": 5 * time.Minute, "30 Sec": 30 * time.Second, "0": time.Duration(0),
		"-1 m": -time.Minute, "1.5 d": 36 * time.Hour, "100 ms": 100 * time.Millisecond,
		"90": "write 90s, 90m or 90h", "5M": "write 5m for minutes", "soon": "it must be a " +
			"duration",
		"": "it must be a duration", "5 parsecs": "it must be a duration",
		"999999999w": "out of range", "-": "it must be a duration",
	})
}

func TestBooleans(t *testing.T) {
	check(t, Bool, map[string]any{
		"yes": true, "On": true, "TRUE": true, "1": true, "no": false, "off": false, "0": false,
		"perhaps": "true or false", "": "true or false",
	})
}

func TestAddresses(t *testing.T) {
	read := func(text string) (string, error) {
		a, err := ParseAddress(text, ClientPort)
		return a.String(), err
	}
	for text, want := range map[string]string{
		"10.0.0.1:1": "10.0.0.1:1", "localhost": "localhost:2379", ":2379": ":2379",
		"http://db:1/": "db:1", "HTTPS://db:1": "db:1", " db:1 ": "db:1", "db:1/": "db:1",
		"::1": "[::1]:2379", "[::1]": "[::1]:2379", "[::1]:5": "[::1]:5",
		"fe80::1":       "[fe80::1]:2379",
		"2001:db8::1:2": "[2001:db8::1:2]:2379", "::": "[::]:2379",
	} {
		if got, err := read(text); err != nil || got != want {
			t.Errorf("%q is %s, %v; want %s", text, got, err, want)
		}
	}
	for text, want := range map[string]string{
		"http://db": "write http://db:2379", "2379": "write 127.0.0.1:2379, or :2379",
		"::1:2379": "write [::1]:2379", "1:2:3:4:5:6:7:8:80": "write [1:2:3:4:5:6:7:8]:80",
		"a:1,b:2": "not several", "a:1 b:2": "without spaces", "db:": "port behind its colon",
		"db:0": "from 1 to 65535", "db:70000": "from 1 to 65535", "ftp://db:1": "http://host:port",
		"db:1/v2": "more than host and port", "u:p@db:1": "more than host and port",
		"": "host:port", "[db]:1": "[::1]:2379", "a:b:c": "host:port", "db:http": "the port " +
			"must be",
	} {
		if got, err := read(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q is %s, %v; want %s", text, got, err, want)
		}
	}
	if a, _ := ParseAddress("https://db:1", ClientPort); !a.Secure {
		t.Error("https is not secure")
	}
}

func TestLists(t *testing.T) {
	got := strings.Join(List(" a:1, b:2,,c:3 d:4,"), "|")
	if want := "a:1|b:2|c:3|d:4"; got != want {
		t.Errorf("%s, want %s", got, want)
	}
}

func TestTextsOfEditors(t *testing.T) {
	const want = "grün: 𝄞\n"
	encoded := func(order binary.AppendByteOrder) []byte {
		data := order.AppendUint16(nil, 0xfeff)
		for _, unit := range utf16.Encode([]rune(want)) {
			data = order.AppendUint16(data, unit)
		}
		return data
	}
	for name, data := range map[string][]byte{
		"UTF-8": []byte(want), "with a mark": []byte("\xef\xbb\xbf" + want),
		"UTF-16, little": encoded(binary.LittleEndian),
		"UTF-16, big":    encoded(binary.BigEndian),
	} {
		if got, err := Text(data); err != nil || string(got) != want {
			t.Errorf("%s: %q, %v", name, got, err)
		}
	}
	const refusal = "line 3: the byte 0xFC is not UTF-8"
	if got, err := Text([]byte("a\nb\ngr\xfcn")); !strings.Contains(fmt.Sprint(err), refusal) {
		t.Errorf("%q, %v", got, err)
	}
}

func TestNearestNames(t *testing.T) {
	names := []string{"name", "data", "client", "initial-cluster", "initial-cluster-token"}
	for name, want := range map[string]string{
		"INITIAL_CLUSTER": "initial-cluster", "initialCluster": "initial-cluster",
		"inital-cluster": "initial-cluster", "intiial-cluster-token": "initial-cluster-token",
		"dta": "data", "clients": "client", "home": "", "version": "", "": "", "x": "",
	} {
		if got := Nearest(name, names); got != want {
			t.Errorf("the nearest to %q is %q, want %q", name, got, want)
		}
	}
}

// FuzzForms: whatever is typed is read or refused, and what is read is read again as
// the same.
func FuzzForms(f *testing.F) {
	for _, text := range []string{"1e3", "8 GiB", "1d12h", "[::1]:2379", "http://a:1/", "\xff\xfea\x00"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if d, err := Duration(text); err == nil {
			if again, err := Duration(d.String()); err != nil || again != d {
				t.Fatalf("%q is %v, which is %v, %v", text, d, again, err)
			}
		}
		if a, err := ParseAddress(text, ClientPort); err == nil {
			again, err := ParseAddress(a.String(), PeerPort)
			if err != nil || again.String() != a.String() {
				t.Fatalf("%q is %v, which is %v, %v", text, a, again, err)
			}
		}
		if n, err := Whole(text); err == nil {
			if size, err := Bytes(text); err != nil || size != n {
				t.Fatalf("%q is %d, and as a size %d, %v", text, n, size, err)
			}
		}
		if plain, err := Text([]byte(text)); err == nil && !utf8.Valid(plain) {
			t.Fatalf("%q is %q", text, plain)
		}
		Nearest(text, []string{"name", text})
	})
}
