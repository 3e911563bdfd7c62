package valuetext

import (
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"
)

func part(number protowire.Number, content ...string) string {
	tag := protowire.AppendTag(nil, number, protowire.BytesType)
	return string(protowire.AppendString(tag, strings.Join(content, "")))
}

func configMap(color string) []byte {
	metadata := part(1, part(1, "cfg"), part(2), part(3, "shop"), part(8, "\x08\x3c"),
		part(14, "keep"))
	return []byte("k8s\x00" + part(1, part(1, "v1"), part(2, "ConfigMap")) +
		part(2, metadata, part(2, part(1, "color"), part(2, color)), "\x20\x01", part(99, "\xff")))
}

func TestKubernetes(t *testing.T) {
	const want = `apiVersion: v1
kind: ConfigMap
metadata:
  name: cfg
  namespace: shop
  creationTimestamp: 1970-01-01T00:01:00Z
  finalizers:
  - keep
data:
  color: "dark red"
immutable: true
99: 0xff
`
	if o, ok := Kubernetes(configMap("dark red")); !ok || o.String() != want {
		t.Errorf("%v:\n%s", ok, o)
	}
	for _, other := range []string{"", "k8s\x00\xff", "k8s:enc:aescbc:v1:key:"} {
		if _, ok := Kubernetes([]byte(other)); ok {
			t.Errorf("%q is an object", other)
		}
	}
}

func TestDiff(t *testing.T) {
	for _, c := range [][3]string{
		{"a", "b", "@@ -1,1 +1,1 @@\n-a\n+b\n"},
		{"a", "a", "(the same value)\n"},
		{`{"a":1}`, `{"a": 1}`, "(only its spacing or encoding differs)\n"},
		{`{"a":1,"b":2}`, `{"a":1,"b":3}`, "@@ -1,4 +1,4 @@\n {\n   \"a\": 1,\n-  \"b\": 2\n" +
			"+  \"b\": 3\n }\n"},
		{
			string(configMap("red")), string(configMap("green")),
			"@@ -7,6 +7,6 @@\n   finalizers:\n   - keep\n data:\n-  color: red\n+  color: green\n" +
				" immutable: true\n 99: 0xff\n",
		},
	} {
		if got := Diff([]byte(c[0]), []byte(c[1])); got != c[2] {
			t.Errorf("%q to %q:\n%s", c[0], c[1], got)
		}
	}
}

func FuzzLines(f *testing.F) {
	f.Add(configMap("red"))
	f.Add([]byte(`[[{"a":1}]]`))
	f.Fuzz(func(t *testing.T, value []byte) {
		before := slices.Clone(value)
		if text := lines(value); len(text) > 200*len(value) || !slices.Equal(value, before) {
			t.Errorf("%q becomes %q and %q", before, value, text)
		}
	})
}
