package settings

import (
	"encoding/binary"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/core/replica"
)

// splits returns the split keys of a configuration.
func splits(c *loaded) string {
	var keys []string
	for _, key := range c.Node.Cluster.SplitAt {
		keys = append(keys, string(key))
	}
	return strings.Join(keys, "|")
}

// TestTextsOfAFileAreAsTyped: texts that YAML takes for numbers, dates and booleans
// stay unchanged. Split points can't be corrected later.
func TestTextsOfAFileAreAsTyped(t *testing.T) {
	for file, want := range map[string]string{
		"split-at: [0.50, 01, 1e3, 2.50, no]": "0.50|01|1e3|2.50|no",
		"split-at: 0o17, ":                    "",
		"split-at:\n  - 0x1F\n  - 2024-01-02\n  - 9007199254740993\n  - yes": "0x1F|2024-01-02|" +
			"9007199254740993|yes",
		`split-at: ["1e3", '1e4']`:                    "1e3|1e4",
		"split-at: 1e3,1e4":                           "1e3|1e4",
		"x: &keys [a, b]\nsplit-at: *keys":            "",
		"split-at: &k [a, b]\nname: 001":              "a|b",
		"split-at: [a%2Cb, \"c d\"]":                  "a,b|c d",
		"split-at: [190:20:30, 1:20]":                 "190:20:30|1:20",
		"\ufeffsplit-at: [a, b]\r\nname: n1\r\n":      "a|b",
		"{\"split-at\": [\"a\", \"b\"], \"name\": 3}": "a|b",
	} {
		c, problems := load(t, nil, nil, file)
		if want == "" && problems == "" || want != "" && (problems != "" || splits(&c) != want) {
			t.Errorf("%q: %s, %s; want %s", file, splits(&c), problems, want)
		}
	}
	c, problems := load(t, nil, nil, "name: 001\ninitial-cluster-token: 12e3\n"+
		"initial-cluster: {001: 10.0.0.1, 0x2: 10.0.0.2}\n")
	if problems != "" || c.Node.Name != "001" || c.Node.Cluster.Token != "12e3" ||
		c.Node.Cluster.Members[1].Name != "0x2" {
		t.Errorf("%s: %+v", problems, c.Node)
	}
}

// TestNumbersOfAFile: numbers may have all forms of YAML.
func TestNumbersOfAFile(t *testing.T) {
	c, problems := load(t, nil, nil, "max-txn-ops: 1e3\nquota-backend-bytes: 9007199254740993\n"+
		"replicas: 2.0\nmax-request-bytes: 1_048_576\npprof: yes\nrequest-timeout: 1 m\n")
	if problems != "" || c.Node.Limits.OpsMax != 1000 || c.Node.Cluster.Replicas != 2 ||
		c.Node.QuotaBytes != 9007199254740993 || c.Node.Limits.RequestBytesMax != 1<<20 ||
		!c.Pprof || c.Node.RequestTimeout.Minutes() != 1 {
		t.Errorf("%s: %+v", problems, c.Node)
	}
}

// TestFilesThatAreWrittenOtherwise: names in other forms, merged mappings, UTF-16.
func TestFilesThatAreWrittenOtherwise(t *testing.T) {
	for name, file := range map[string]string{
		"underscores": "read_mode: lease\nname: n1",
		"capitals":    "Read-Mode: Lease\nNAME: n1",
		"camel case":  "readMode: lease\nname: n1",
		"a document":  "# of n1\n---\nname: n1\nread-mode: lease\n...\n",
		"an end":      "name: n1\nread-mode: lease\n---\n",
		"JSON":        "{\n\t\"name\": \"n1\",\n\t\"read-mode\": \"lease\"\n}\n",
		"a block":     "name: |\n  n1\nread-mode: >-\n  lease\n",
		"merged":      "<<: {name: n2, read-mode: lease}\nname: n1\n",
		"UTF-16":      inUTF16("name: n1\nread-mode: lease\n"),
	} {
		c, problems := load(t, nil, nil, file)
		if problems != "" || c.Node.Name != "n1" || c.Node.ReadMode != replica.ReadLease {
			t.Errorf("%s: %s: %+v", name, problems, c.Node)
		}
	}
}

func inUTF16(text string) string {
	data := []byte("\xff\xfe")
	for _, unit := range utf16.Encode([]rune(text)) {
		data = binary.LittleEndian.AppendUint16(data, unit)
	}
	return string(data)
}

// TestMistakesOfFiles: errors name the line, and the correct form.
func TestMistakesOfFiles(t *testing.T) {
	for file, want := range map[string]string{
		"initial-cluster:\n\tn1: a:1\n": "c.yaml, line 2: tabs are not allowed " +
			"for indentation",
		"name: n1\n\tdata: x\n":               "line 2: tabs are not allowed for indentation",
		"split-at:\n - a\n\t- b\n":            "line 3: tabs are not allowed for indentation",
		"name: n1\n---\nname: n2\n":           "line 3: a second document begins here",
		"name: n1\ndata: d\nName: n2\n":       "line 3: Name is set already in line 1",
		"read-mode: lease\nread_mode: quorum": "line 2: read_mode is set already in line 1",
		"initial-cluster:\n  n1: a:1\n  n1: a:2\n": "line 3: initial-cluster: n1 is set " +
			"already in line 2",
		"name:\u00a0n1\n":                 "line 1: U+00A0 is a non-breaking space",
		"name: n1\n\u00a0\u00a0data: x\n": "line 2: ",
		"name: n1\u00a0\n":                "line 1: name: U+00A0 is a non-breaking space",
		"name: “n1”\n": `line 1: name: U+201C is a typographic ` +
			`quotation mark; write "`,
		"split-at: [‘a’, ‘b’]": "line 1: split-at: U+2018 is a " +
			"typographic apostrophe",
		"name:n1\ndata: x\n":       "line 1: a space is missing behind the colon",
		"```yaml\nname: n1\n```\n": "line 1: the file has a line with ``` around its settings",
		"name: n1\ndata x\n":       "line 2: a colon is missing behind the name",
		"name = n1\n":              "line 1: a setting is written as name: value",
		"name: n1\ndata: @x\n":     "line 2: a value that begins with @",
		"client: [::1]:2379\n": "line 1: a value that begins with [ " +
			"needs quotes",
		"name: n1\n  data: x\n": "line 2: it is indented below a line " +
			"that has a value",
		"data: 'x\nname: n1\n":        "a quotation mark is not closed",
		"name: n1\ndata: \"C:\\x\"\n": "line 2: a backslash in double quotes",
		"name:\n":                     "line 1: name: it is empty",
		"split-at: [a, ~, null]\n": "line 1: split-at: ~ stands for no value " +
			"in YAML",
		"split-at: [\"a,b\", c]\n": "a%2Cb if the comma belongs to it",
		"split-at: a, b\n":         "write b, or %20b if they belong to the key",
		"name: {a: {b: c}}\n": "line 1: name: a list or a mapping " +
			"stands where one value",
		"split-at: {a: b}\n":       "line 1: split-at: a mapping stands",
		"split-at: [x, a: b]\n":    "line 1: split-at: a mapping stands",
		"data: {{.Values.data}}\n": "line 1: ",
		"split-at: &a [x, *a]\n":   "line 1: split-at: it is nested too deeply",
		"data: gr\xfcn\n":          "c.yaml, line 1: the byte 0xFC is not UTF-8",
		"data-dir: /x\n": `line 1: "data-dir" is no setting; write ` +
			`data: /x`,
		"name: n1\nlisten-client-urls: http://a:1": "line 2: \"listen-client-urls\" is no " +
			"setting; write client: http://a:1",
		"client-transport-security: {a: b}\n": "write cert-file, key-file and client-ca-file",
		"quota-backend-bytes: big\n":          "such as 8589934592 or 8GiB",
		"request-timeout: 90\n":               "write 90s, 90m or 90h",
	} {
		_, problems := load(t, nil, nil, file)
		if !strings.Contains(problems, want) {
			t.Errorf("%q: %q does not say %q", file, problems, want)
		}
	}
}

// TestOrdinaryFormsOfSettings: forms with only one possible meaning are accepted.
func TestOrdinaryFormsOfSettings(t *testing.T) {
	home := t.TempDir()
	t.Setenv("HOME", home)
	c, problems := load(t, []string{
		"--client=http://0.0.0.0:2379/", "--peer=10.0.0.1", "--data=~/data",
		"--quota-backend-bytes=8 GiB", "--request-timeout=1 m", "--log-level=INFO",
		"--auto-compaction-retention=7d", "--advertise-client", "LOCALHOST",
	}, nil, "")
	if problems != "" || c.Clients[0].HostPort != "0.0.0.0:2379" ||
		c.Node.Listen != "10.0.0.1:2380" ||
		c.Node.Dir != filepath.Join(home, "data") || c.Node.QuotaBytes != 8<<30 ||
		c.Node.AutoCompaction.Retention.Hours() != 168 ||
		c.Node.AdvertiseClient != "LOCALHOST:2379" {
		t.Errorf("%s: %+v", problems, c)
	}
}

// TestADirectoryThatIsCalledTilde: earlier versions created one, which has the data.
func TestADirectoryThatIsCalledTilde(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.MkdirAll("~/data", 0o700); err != nil {
		t.Fatal(err)
	}
	if path, err := term.AtHome("~/data"); path != "~/data" || err != nil {
		t.Errorf("%s, %v", path, err)
	}
	if path, err := term.AtHome("$HOME/data"); err == nil {
		t.Errorf("$HOME/data is %s", path)
	}
}

// TestVariablesThatAreNoSettings: a mistyped setting is an error, since the node would
// write to the wrong directory. Variables that Kubernetes sets are ignored.
func TestVariablesThatAreNoSettings(t *testing.T) {
	for variable, want := range map[string]string{
		"MIRUVOR_DATA_DIR=/data": "MIRUVOR_DATA_DIR is no setting; write " +
			"MIRUVOR_DATA=/data",
		"MIRUVOR_DATA_VOLUME=/data":            "write MIRUVOR_DATA=/data",
		"MIRUVOR_LISTEN_CLIENT_URLS=http://:1": "write MIRUVOR_CLIENT=http://:1",
		"MIRUVOR_INITAL_CLUSTER=n1=a:1":        "write MIRUVOR_INITIAL_CLUSTER=n1=a:1",
		"miruvor_data=/data": "miruvor_data is no setting; write " +
			"MIRUVOR_DATA=/data",
		"MIRUVOR_SHARDS=4": "write MIRUVOR_INITIAL_SHARDS=4",
		"ETCD_DATA_DIR=/data": "ETCD_DATA_DIR is etcd's and is not read; " +
			"write MIRUVOR_DATA=/data",
		"ETCD_INITIAL_CLUSTER=n1=http://a:1": "write MIRUVOR_INITIAL_CLUSTER=n1=http://a:1",

		"MIRUVOR_DATA=/data": "", "MIRUVOR_ENDPOINTS=a:1": "", "MIRUVOR_VERSION=1.2": "",
		"MIRUVOR_SERVICE_HOST=10.0.0.1": "", "MIRUVOR_SERVICE_PORT=2379": "",
		"MIRUVOR_SERVICE_PORT_CLIENT=2379": "", "MIRUVOR_PORT=tcp://10.0.0.1:2379": "",
		"MIRUVOR_PORT_2379_TCP=tcp://10.0.0.1:2379": "", "MIRUVOR_PORT_2379_TCP_ADDR=10.0.0.1": "",
		"MIRUVOR_CLIENT_SERVICE_HOST=10.0.0.1": "", "MIRUVOR_CLIENT_PORT=tcp://10.0.0.1:2379": "",
		"MIRUVOR_DATA_SERVICE_PORT_PEER=2380": "", "MIRUVOR_PEER_PORT_2380_TCP_PROTO=tcp": "",
		"ETCD_SERVICE_HOST=10.0.0.1": "", "ETCD_PORT=tcp://10.0.0.1:2379": "",
		"ETCD_INITIAL_CLUSTER_STATE=new": "", "ETCDCTL_API=3": "",
	} {
		name, value, _ := strings.Cut(variable, "=")
		_, problems := load(t, nil, map[string]string{name: value}, "")
		if want == "" && problems != "" || !strings.Contains(problems, want) {
			t.Errorf("%s: %q, want %q", variable, problems, want)
		}
	}
	// With the flag as well, the variable is ignored.
	if _, problems := load(t, []string{"--data=/d"}, map[string]string{"ETCD_DATA_DIR": "/e"},
		""); problems != "" {
		t.Error(problems)
	}
}

// TestVariablesOfFiles: Docker keeps the quotes in a file of variables, and the line
// ends of Windows.
func TestVariablesOfFiles(t *testing.T) {
	c, problems := load(t, nil, map[string]string{
		"MIRUVOR_DATA": "\"/data\"\r", "MIRUVOR_NAME": " 'n1' ",
	}, "")
	if problems != "" || c.Node.Dir != "/data" || c.Node.Name != "n1" {
		t.Errorf("%s: %q, %q", problems, c.Node.Dir, c.Node.Name)
	}
}

// TestWarningsWithProblems: errors come with the warnings, which may name their cause.
func TestWarningsWithProblems(t *testing.T) {
	_, problems := load(t, []string{"--initial-shards=x"}, map[string]string{
		"MIRUVOR_PORT": "4000",
	}, "")
	if !strings.Contains(problems, "--initial-shards") ||
		!strings.Contains(problems, "MIRUVOR_PORT is no setting") {
		t.Error(problems)
	}
}

// TestEmptyFlags: --data=$DIR with an unset variable uses the default, with a warning.
func TestEmptyFlags(t *testing.T) {
	cmd := &cobra.Command{}
	s := AddNode(cmd)
	if err := cmd.ParseFlags([]string{"--data=", "--advertise-peer="}); err != nil {
		t.Fatal(err)
	}
	want := []string{
		"--data is empty, as from a variable that is not set: the default is used",
	}
	if err := s.Load(nil); err != nil || !slices.Equal(s.Warnings, want) {
		t.Errorf("%q, %v", s.Warnings, err)
	}
}

// TestWarnings: variables that may belong to an image cause warnings, not errors.
func TestWarnings(t *testing.T) {
	cmd := &cobra.Command{}
	s := AddNode(cmd)
	s.checkVariables(term.VariablesOf([]string{
		"MIRUVOR_PORT=4000", "MIRUVOR_VERSION=1.2", "ETCD_NAME=n1", "MIRUVOR_SERVICE_HOST=a",
	}), map[string]bool{})
	want := []string{
		"ETCD_NAME is etcd's and is not read; write MIRUVOR_NAME=n1",
		"MIRUVOR_PORT is no setting and is ignored; the address for clients is " +
			"MIRUVOR_CLIENT=HOST:PORT",
		"MIRUVOR_VERSION is no setting and is ignored; miruvor start --help lists those that are",
	}
	if !slices.Equal(s.Warnings, want) || len(s.problems) > 0 {
		t.Errorf("%q, %v", s.Warnings, s.problems)
	}
}

func TestEmptyEncryptionKey(t *testing.T) {
	_, flag := load(t, []string{"--backup-encrypt-to="}, nil, "")
	_, variable := load(t, nil, map[string]string{"MIRUVOR_BACKUP_ENCRYPT_TO": ""}, "")
	_, quoted := load(t, nil, nil, `backup-encrypt-to: ""`)
	_, bare := load(t, nil, nil, "backup-encrypt-to:")
	for i, problems := range []string{flag, variable, quoted, bare} {
		if !strings.Contains(problems, "backup-encrypt-to is empty") {
			t.Errorf("case %d: %q", i, problems)
		}
	}
}
