package settings

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/notation"
	"github.com/miruvor/miruvor/internal/server/config"
)

type loaded struct {
	config.Resolved
	Pprof bool
}

// load loads the settings of start, and returns them with the messages of the command.
func load(
	t *testing.T, args []string, env map[string]string, file string,
) (loaded, string) {
	t.Helper()
	cmd := &cobra.Command{}
	settings := AddNode(cmd)
	if file != "" {
		path := filepath.Join(t.TempDir(), "c.yaml")
		if err := os.WriteFile(path, []byte(file), 0o600); err != nil {
			t.Fatal(err)
		}
		args = append(args, "--config", path)
	}
	if err := cmd.ParseFlags(args); err != nil {
		t.Fatal(err)
	}
	var environ []string
	for name, value := range env {
		environ = append(environ, name+"="+value)
	}
	problems := settings.Load(environ)
	config, err := settings.Config.Resolve()
	var text strings.Builder
	term.Report(&text, problems)
	term.Report(&text, err)
	return loaded{*config, settings.Config.Pprof}, text.String()
}

func TestFlagWinsOverEnvironmentOverFileOverDefault(t *testing.T) {
	const file = "request-timeout: 3s"
	env := map[string]string{"MIRUVOR_REQUEST_TIMEOUT": "2s"}
	empty := map[string]string{"MIRUVOR_REQUEST_TIMEOUT": ""}
	flag, initial := []string{"--request-timeout", "1s"}, []string{"--request-timeout=5s"}
	for name, test := range map[string]struct {
		args []string
		env  map[string]string
		file string
		want time.Duration
	}{
		"all three":                  {flag, env, file, time.Second},
		"flag and file":              {flag, nil, file, time.Second},
		"environment and file":       {nil, env, file, 2 * time.Second},
		"an empty variable is none":  {nil, empty, file, 3 * time.Second},
		"file":                       {nil, nil, file, 3 * time.Second},
		"default":                    {nil, nil, "", 5 * time.Second},
		"default with another line":  {nil, nil, "name: x", 5 * time.Second},
		"a flag set to the default":  {initial, env, file, 5 * time.Second},
		"an empty file says nothing": {nil, nil, "# nothing\n", 5 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			config, problems := load(t, test.args, test.env, test.file)
			if problems != "" {
				t.Fatal(problems)
			}
			if config.Node.RequestTimeout != test.want {
				t.Errorf("the timeout is %v, want %v", config.Node.RequestTimeout, test.want)
			}
		})
	}
}

func TestEverySettingIsAFlagAVariableAndALine(t *testing.T) {
	values := map[string]string{
		"name": "n2", "data": "d", "client": "127.0.0.1:1", "peer": "127.0.0.1:2",
		"advertise-client": "c:1", "advertise-peer": "p:2",
		"initial-cluster": "n1=q:2,n2=p:2", "initial-cluster-token": "t",
		"initial-shards": "3", "split-at": "a%2Cb,c", "replicas": "2", "durability": "os",
		"storage-engine": "pebble",
		"auto-split":     "true", "auto-split-bytes": "67108864", "auto-split-load": "500",
		"snapshot-rate": "2097152", "cache-bytes": "16777216", "avoid-leading": "true",
		"read-mode": "lease", "request-timeout": "7s", "max-request-bytes": "4096",
		"auto-compaction-mode": "revision", "auto-compaction-retention": "1000",
		"quota-backend-bytes": "5000000000", "watch-progress-notify-interval": "3s",
		"max-concurrent-streams": "100", "grpc-keepalive-min-time": "2s",
		"grpc-keepalive-interval": "3m", "grpc-keepalive-timeout": "0",
		"election-timeout": "3s", "heartbeat-interval": "50ms",
		"max-txn-ops": "9", "pprof": "true", "log-level": "warn", "log-format": "json",
	}
	cmd := &cobra.Command{}
	AddNode(cmd)
	var args []string
	env, file := map[string]string{}, ""
	for name, value := range values {
		if cmd.Flags().Lookup(name) == nil {
			t.Errorf("there is no --%s", name)
		}
		args = append(args, "--"+name+"="+value)
		env[term.EnvName(name)] = value
		file += name + ": " + value + "\n"
	}
	byFlag, problems := load(t, args, nil, "")
	if problems != "" {
		t.Fatal(problems)
	}
	if got := string(byFlag.Node.Cluster.SplitAt[0]); got != "a,b" {
		t.Errorf("the first split is %q, want a,b", got)
	}
	want := shown(&byFlag)
	for name, load := range map[string]func() (loaded, string){
		"environment": func() (loaded, string) { return load(t, nil, env, "") },
		"file":        func() (loaded, string) { return load(t, nil, nil, file) },
	} {
		config, problems := load()
		if got := shown(&config); problems != "" || got != want {
			t.Errorf("%s: %s\n%s\nwant, as by flags,\n%s", name, problems, got, want)
		}
	}
}

func TestListsOfAFileMayBeYAML(t *testing.T) {
	config, problems := load(t, []string{"--name=n1"}, nil, `
split-at: [b, "%00%FF", 7]
initial-cluster:
  n1: 127.0.0.1:2380
  n2: 10.0.0.2:2380
`)
	if !strings.Contains(problems, `split-at: key "\x00\xff" does not come after "b"`) {
		t.Errorf("the problem is %q", problems)
	}
	if got := len(config.Node.Cluster.Members); got != 2 || config.Node.Cluster.Shards != 4 {
		t.Errorf("%d members, %d shards; want 2 and 4", got, config.Node.Cluster.Shards)
	}
}

func TestAllProblemsAreToldAtOnce(t *testing.T) {
	_, problems := load(t,
		[]string{"--initial-shards", "x", "--durability=maybe", "--max-txn-ops=0"},
		map[string]string{"MIRUVOR_REQUEST_TIMEOUT": "soon", "MIRUVOR_PPROF": "perhaps"},
		"replicas: many\ndta: x\nread-mode: null\nclient: 10.0.0.1:http\n")
	for _, want := range []string{
		`--initial-shards is "x": it must be a whole number`,
		`--durability is "maybe": it must be one of sync, os, memory`,
		`MIRUVOR_REQUEST_TIMEOUT is "soon": `,
		`MIRUVOR_PPROF is "perhaps": `,
		`c.yaml, line 1: replicas is "many": it must be a whole number`,
		`c.yaml, line 2: "dta" is no setting; write data: x`,
		`c.yaml, line 3: read-mode: null stands for no value in YAML`,
		`--client is "10.0.0.1:http": the port must be from 1 to 65535`,
		`--max-txn-ops is 0, it must be from 1 to 100000`,
	} {
		if !strings.Contains(problems, want) {
			t.Errorf("nothing says %s in\n%s", want, problems)
		}
	}
	if got := strings.Count(problems, "\n"); got != 9 {
		t.Errorf("%d lines for 9 problems:\n%s", got, problems)
	}
}

func TestAFileThatCannotBeReadIsAProblem(t *testing.T) {
	for name, test := range map[string]struct{ file, want string }{
		"not YAML":      {"a: [", "line 1: it is not YAML"},
		"a name twice":  {"name: a\nname: b", "line 2: name is set already in line 1"},
		"no mapping":    {"- a", "line 1: settings are lines like name: n1"},
		"config inside": {"config: other.yaml", `"config" is no setting`},
		"help inside":   {"help: true", `"help" is no setting`},
	} {
		if _, problems := load(t, nil, nil, test.file); !strings.Contains(problems, test.want) {
			t.Errorf("%s: %q does not say %q", name, problems, test.want)
		}
	}
	_, problems := load(t, []string{"--config", "missing.yaml"}, nil, "")
	if !strings.Contains(problems, "--config: open missing.yaml: no such file") {
		t.Errorf("a missing file: %q", problems)
	}
}

// FuzzSettings: settings in a file and in the environment either set flags or cause
// errors; a flag on the command line keeps its value.
func FuzzSettings(f *testing.F) {
	f.Add([]byte("name: n1\nsize: 3\nlist: [a, b]\nmap: {x: 1, y: z}\n"), "7")
	f.Add([]byte("name: [[]]\nsize: 1e400\nwait: 5m\ngiven: other\n"), "")
	f.Add([]byte("- a\n"), "x")
	f.Add([]byte("&a [*a]"), "1")
	f.Fuzz(func(t *testing.T, file []byte, variable string) {
		path := filepath.Join(t.TempDir(), "settings.yaml")
		if err := os.WriteFile(path, file, 0o600); err != nil {
			t.Fatal(err)
		}
		flags := pflag.NewFlagSet("test", pflag.ContinueOnError)
		flags.String("config", path, "")
		flags.String("name", "", "")
		size := flags.Int("size", 1, "")
		flags.Duration("wait", 0, "")
		flags.StringSlice("list", nil, "")
		flags.StringToString("map", nil, "")
		given := flags.String("given", "", "")
		s := newSettings(flags, "config")
		if err := flags.Parse([]string{"--given=this"}); err != nil {
			t.Fatal(err)
		}
		err := s.Load([]string{"MIRUVOR_SIZE=" + variable})
		if *given != "this" {
			t.Fatalf("a flag that is given became %q", *given)
		}
		variable = strings.Trim(variable, " \t\r\n\v\f\u0085\u00a0\"'")
		if n, bad := notation.Whole(variable); err == nil && variable != "" &&
			(bad != nil || int64(*size) != n) {
			t.Fatalf("MIRUVOR_SIZE is %q, and size %d", variable, *size)
		}
	})
}
