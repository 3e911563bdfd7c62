package nodetest

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/miruvor/miruvor/internal/kv"
)

// site stands for the machines of the manual, n1 at 10.0.0.1 and so on. Each has a folder as its
// root, and addresses on loopback. All share one working directory, so files need no copying.
type site struct {
	*cluster
	machines []*machine
	home     string
	// replaced has pairs: a text of the manual, and what it is here.
	replaced []string
	// acknowledged are the keys and values that the cluster must have.
	acknowledged map[string]string
}

type machine struct {
	*process
	*site
	root     string
	settings map[string]string
}

// newSite returns machines with this program, and with the settings of single nodes.
func newSite(t *testing.T, machines int) *site {
	if testing.Short() || runtime.GOOS != "linux" {
		t.Skip("runs many processes, with the commands of Linux")
	}
	s := &site{cluster: &cluster{t: t}, home: t.TempDir(), acknowledged: map[string]string{}}
	self, err := os.Executable()
	s.must(err)
	s.install(self, s.home)
	for i := range machines {
		name, host := fmt.Sprint("n", i+1), fmt.Sprint("10.0.0.", i+1)
		root, client := t.TempDir(), freeAddr(t)
		m := &machine{site: s, root: root, process: newProcess(process{
			name: name, dir: root + "/var/lib/miruvor", endpoint: client, program: "sh",
			args: []string{
				root + "/usr/local/bin/miruvor", "start", "--config", root + "/etc/miruvor.yaml",
			},
			client: newClient(t, client),
		})}
		m.settings = map[string]string{
			"name": name, "data": "/var/lib/miruvor",
			"client": host + ":2379", "peer": host + ":2380",
		}
		s.replaced = append(s.replaced, host+":2379", client, host+":2380", freeAddr(t))
		s.machines, s.processes = append(s.machines, m), append(s.processes, m.process)
		s.install(self, root+"/usr/local/bin")
		t.Cleanup(func() { s.kill(i) })
	}
	return s
}

func (s *site) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatalf("%v%s", err, s.outputs())
	}
}

func (s *site) writeFile(path, text string) {
	s.must(os.MkdirAll(filepath.Dir(path), 0o700))
	s.must(os.WriteFile(path, []byte(text), 0o600))
}

// install puts a script named miruvor into a folder, which runs a program.
func (s *site) install(program, dir string) {
	s.writeFile(dir+"/miruvor", fmt.Sprintf("exec %q \"$@\"\n", program))
}

// found starts a cluster on the first machines, with more lines of settings, and writes keys.
func (s *site) found(nodes int, settings string) {
	var members []string
	for _, m := range s.machines[:nodes] {
		members = append(members, m.name+": "+m.settings["peer"])
	}
	for _, m := range s.machines[:nodes] {
		m.set(settings + "\ninitial-cluster: {" + strings.Join(members, ", ") + "}")
		m.run("sudo systemctl start miruvor")
	}
	for i := range nodes {
		s.awaitReady(i)
	}
	s.expectOneCluster(s.machines[:nodes]...)
}

// expectOneCluster writes through each of some machines. All must then have exactly the
// acknowledged keys, also in their own replicas.
func (s *site) expectOneCluster(machines ...*machine) {
	s.t.Helper()
	for _, m := range machines {
		for _, prefix := range []string{"a", "h", "p", "z"} {
			m.put(fmt.Sprint(prefix, len(s.acknowledged)), m.name)
		}
	}
	for _, m := range machines {
		await(s.t, "all keys on "+m.name, func(ctx context.Context) error {
			resp, err := m.client.Range(ctx, kv.RangeRequest{Serializable: true})
			if err != nil {
				return err
			}
			got := map[string]string{}
			for _, pair := range resp.KVs {
				got[string(pair.Key)] = string(pair.Value)
			}
			if !maps.Equal(got, s.acknowledged) {
				return fmt.Errorf("it has %v, want %v", got, s.acknowledged)
			}
			return nil
		})
	}
}

func (m *machine) put(key, value string) (rev kv.Revision) {
	await(m.t, "a put on "+m.name, func(ctx context.Context) error {
		resp, err := kv.Put(ctx, m.client, kv.PutRequest{Key: []byte(key), Value: []byte(value)})
		if err != nil {
			return fmt.Errorf("%w%s", err, m.outputs())
		}
		rev = resp.Revision
		return nil
	})
	m.acknowledged[key] = value
	return rev
}

// lose kills the nodes of some machines, and then deletes their data.
func (s *site) lose(machines ...*machine) {
	for _, m := range machines {
		m.Kill()
	}
	for _, m := range machines {
		s.must(os.RemoveAll(m.dir))
	}
}

var (
	absolutePath = regexp.MustCompile(`([ =])(/\w)`)
	elsewhere    = regexp.MustCompile(`\b10\.\d+\.\d+\.\d+|://`)
)

// localize turns the paths and addresses of the manual into those of the machine.
func (m *machine) localize(text string) string {
	text = strings.NewReplacer(m.replaced...).Replace(text)
	if elsewhere.MatchString(text) {
		m.t.Fatalf("no machine of the test has the address in: %s", text)
	}
	return absolutePath.ReplaceAllString(text, "${1}"+m.root+"${2}")
}

// set changes settings, one a line, and writes the file.
func (m *machine) set(lines string) {
	for line := range strings.Lines(lines) {
		if key, value, ok := strings.Cut(strings.TrimSpace(line), ": "); ok {
			m.settings[key] = value
		}
	}
	var file strings.Builder
	for _, key := range slices.Sorted(maps.Keys(m.settings)) {
		fmt.Fprintf(&file, "%s: %s\n", key, m.settings[key])
	}
	m.writeFile(m.root+"/etc/miruvor.yaml", m.localize(file.String()))
}

// run runs a command of the manual as its comment says, and returns the output.
func (m *machine) run(command string) (out string) {
	m.t.Helper()
	var err error
	switch _, comment, _ := strings.Cut(command, " # "); {
	case strings.HasPrefix(command, "sudo systemctl "):
		err = m.systemctl(strings.Fields(command)[2])
	case strings.HasPrefix(comment, "until "):
		await(m.t, command, func(context.Context) error {
			out, err = m.shell(command)
			if err != nil || !strings.Contains(out, strings.TrimPrefix(comment, "until ")) {
				return fmt.Errorf("%v\n%s%s", err, out, m.outputs())
			}
			return nil
		})
	case strings.HasSuffix(comment, "exits with 1"):
		out, err = m.shell(command + "\ntest $? = 1")
	default:
		out, err = m.shell(command)
	}
	m.t.Logf("%s$ %s\n%s", m.name, command, out)
	m.must(err)
	return out
}

func (m *machine) systemctl(verb string) error {
	switch verb {
	case "start":
		return m.Start()
	case "stop":
		return m.End(syscall.SIGTERM)
	case "restart":
		return errors.Join(m.End(syscall.SIGTERM), m.Start())
	}
	return fmt.Errorf("the test has no systemctl %s", verb)
}

// prelude stands in for what a test can't do as another user. As with the package, the node's user
// can't create the data directory.
const prelude = `set -o pipefail
miruvor() { sh "$ROOT/usr/local/bin/miruvor" "$@"; }
hostname() { echo "$NAME"; }
sudo() {
	if [[ $1 == -u ]]; then
		shift 2
		ls -d "$ROOT/var/lib/miruvor" >/dev/null || return
	fi
	"$@"
}
`

func (m *machine) shell(command string) (string, error) {
	command = strings.Replace(m.localize(command), " -o miruvor -g miruvor", "", 1)
	cmd := exec.CommandContext(m.t.Context(), "bash", "-c", prelude+command)
	cmd.Dir, cmd.Env = m.home, append(os.Environ(), commandVariable+"=1", "ROOT="+m.root,
		"NAME="+m.name, "MIRUVOR_ENDPOINTS="+m.endpoint)
	out, err := cmd.CombinedOutput()
	return string(out), err
}
