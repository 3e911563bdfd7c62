package etcdflags

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
)

// translated is what a command line becomes: settings and, behind a #, ignored flags; or all
// problems.
func translated(args ...string) string {
	values, err := Parse(args)
	if err != nil {
		return "error: " + err.Error()
	}
	t, err := Translate(values)
	if err != nil {
		return "error: " + err.Error()
	}
	var words []string
	for _, s := range t.Settings {
		words = append(words, s.Name+"="+s.Value)
	}
	if t.Members != "" {
		words = append(words, "members="+t.Members)
	}
	for _, note := range t.Ignored {
		words = append(words, "#"+note.Flag)
	}
	return cmp.Or(strings.Join(words, " "), "no settings")
}

// TestTranslate runs testdata/translate.txt.
func TestTranslate(t *testing.T) {
	run := func(t *testing.T, d *datadriven.TestData) string {
		if d.Cmd != "etcd" {
			d.Fatalf(t, "unknown command %s", d.Cmd)
		}
		return translated(strings.Fields(d.Input)...) + "\n"
	}
	datadriven.RunTest(t, "testdata/translate.txt", run)
}

// TestUnsafeFlagsAreRefused: whoever gives them relies on them.
func TestUnsafeFlagsAreRefused(t *testing.T) {
	for _, flag := range []string{
		"discovery=x",
	} {
		if got := translated("--" + flag); !strings.HasPrefix(got, "error: --") ||
			!strings.Contains(got, "is not supported: ") {
			t.Errorf("--%s becomes %q", flag, got)
		}
	}
}

func TestVariables(t *testing.T) {
	values := Values{"name": "flag"}
	others, err := values.AddVariables([]string{
		"ETCD_NAME=variable", "ETCD_DATA_DIR=/d", "ETCD_WAL_DIR=", "ETCD_NONE=1", "NAME=x",
		"ETCD_EXPERIMENTAL_WATCH_PROGRESS_NOTIFY_INTERVAL=5s", "ETCD_AUTO_TLS=maybe",
		"ETCD_VERSION=3.7.3",
	})
	want := `map[data-dir:/d name:flag watch-progress-notify-interval:5s] [ETCD_NONE] ` +
		`ETCD_AUTO_TLS is "maybe", it must be true or false`
	if got := fmt.Sprint(values, " ", others, " ", err); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestConfigurationFile(t *testing.T) {
	values := Values{}
	for _, line := range [][3]string{
		{"", "name", "n1"},
		{"", "watch-progress-notify-interval", "600000000000"},
		{"", "auto-compaction-retention", "10"},
		{"client-transport-security", "trusted-ca-file", "c"},
		{"client-transport-security", "allowed-hostname", "h"},
		{"client-transport-security", "allowed-cn", "x"},
		{"peer-transport-security", "client-cert-auth", "true"},
		{"peer-transport-security", "allowed-cn", "p"},
		{"discovery-config", "endpoints", "e"},
	} {
		if known, err := values.SetFromFile(line[0], line[1], line[2]); !known || err != nil {
			t.Errorf("%s: %v, %v", line, known, err)
		}
	}
	want := "map[auto-compaction-retention:10 client-cert-allowed-cn:x " +
		"client-cert-allowed-hostname:h " +
		"discovery-endpoints:e name:n1 peer-cert-allowed-cn:p peer-client-cert-auth:true " +
		"trusted-ca-file:c watch-progress-notify-interval:10m0s]"
	if got := fmt.Sprint(values); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
	if known, err := values.SetFromFile("", "enable-v2", "true"); known || err != nil {
		t.Errorf("a name that etcd does not know: %v, %v", known, err)
	}
}
