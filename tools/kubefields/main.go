// Kubefields writes the names of the fields of Kubernetes' common objects, for the dashboard.
// It reads them in the .proto files of a release of Kubernetes:
//
//	cd tools && go run ./kubefields > ../internal/api/dashboard/static/keys/kinds.js
//
// protobuf.js, beside that file, describes the form.
package main

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
)

// groups are the packages of k8s.io/api whose kinds are named, and their apiVersion.
var groups = [][2]string{
	{"core.v1", "v1"},
	{"apps.v1", "apps/v1"},
	{"batch.v1", "batch/v1"},
	{"coordination.v1", "coordination.k8s.io/v1"},
	{"discovery.v1", "discovery.k8s.io/v1"},
	{"networking.v1", "networking.k8s.io/v1"},
	{"policy.v1", "policy/v1"},
	{"rbac.v1", "rbac.authorization.k8s.io/v1"},
}

const (
	machinery  = "k8s.io.apimachinery.pkg."
	objectMeta = machinery + "apis.meta.v1.ObjectMeta"
)

// simple are the letters of the types that are shown as one value.
var simple = map[string]string{
	"string": "s", "bytes": "s", "bool": "b", "int32": "i", "int64": "i",
	machinery + "apis.meta.v1.Time":       "t",
	machinery + "apis.meta.v1.MicroTime":  "t",
	machinery + "apis.meta.v1.FieldsV1":   "w",
	machinery + "api.resource.Quantity":   "w",
	machinery + "runtime.RawExtension":    "w",
	machinery + "util.intstr.IntOrString": "e",
}

func main() {
	version := flag.String("version", "v0.37.2", "version of the module k8s.io/api")
	flag.Parse()
	if err := run(*version); err != nil {
		fmt.Fprintln(os.Stderr, "kubefields:", err)
		os.Exit(1)
	}
}

// field is a field of a message. shape is "" for one value, * for a list and % for a map.
type field struct {
	number           int
	name, shape, typ string
}

// schema has all messages by their full names, in the order of their files.
type schema struct {
	names    []string
	messages map[string][]field
	// lines are the messages that are written, and index their places.
	lines []string
	index map[string]int
}

func run(version string) error {
	s := &schema{messages: map[string][]field{}, index: map[string]int{}}
	for module, pattern := range map[string]string{
		"k8s.io/api": "*/v1", "k8s.io/apimachinery": "pkg/apis/meta/v1",
	} {
		if err := s.readModule(module+"@"+version, pattern); err != nil {
			return err
		}
	}
	s.add(objectMeta)
	fmt.Printf("// Made by tools/kubefields from k8s.io/api %s. protobuf.js describes the form.\n\n",
		version)
	fmt.Println("export const kinds = {")
	for _, group := range groups {
		for _, name := range s.names {
			kind, isIn := strings.CutPrefix(name, "k8s.io.api."+group[0]+".")
			if isIn && s.isKind(name) {
				fmt.Printf("  '%s %s': %d,\n", group[1], kind, s.add(name))
			}
		}
	}
	fmt.Printf("}\n\nexport const messages = `\\\n%s`.split('\\n')\n", strings.Join(s.lines, "\n"))
	return nil
}

// isKind reports whether a message is an object of its own.
func (s *schema) isKind(name string) bool {
	fields := s.messages[name]
	return len(fields) > 0 && fields[0].typ == objectMeta && !strings.HasSuffix(name, "Spec")
}

func (s *schema) readModule(module, pattern string) error {
	cmd := exec.Command("go", "mod", "download", "-json", module)
	cmd.Dir = os.TempDir() // no go.sum is to get a line
	answer, err := cmd.Output()
	if err != nil {
		return fmt.Errorf("%s: %w: %s", module, err, answer)
	}
	var downloaded struct{ Dir string }
	if err := json.Unmarshal(answer, &downloaded); err != nil {
		return err
	}
	files, err := filepath.Glob(filepath.Join(downloaded.Dir, pattern, "generated.proto"))
	if err != nil {
		return err
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			return err
		}
		s.parse(string(text))
	}
	return nil
}

var (
	beginning = regexp.MustCompile(`^(package|message) ([\w.]+)`)
	fieldLine = regexp.MustCompile(
		`^  (optional |repeated |map<string, )([\w.]+)>? (\w+) = (\d+);`)
	shapes = map[string]string{"repeated ": "*", "map<string, ": "%"}
)

// parse reads a .proto file as Kubernetes generates them: without nested messages.
func (s *schema) parse(text string) {
	var pkg, message string
	for line := range strings.Lines(text) {
		if m := beginning.FindStringSubmatch(line); m != nil && m[1] == "package" {
			pkg = m[2] + "."
		} else if m != nil {
			message = pkg + m[2]
			s.names = append(s.names, message)
		} else if m := fieldLine.FindStringSubmatch(line); m != nil {
			typ, isFull := strings.CutPrefix(m[2], ".")
			if !isFull && simple[typ] == "" {
				typ = pkg + typ
			}
			number, _ := strconv.Atoi(m[4]) // digits
			s.messages[message] = append(s.messages[message], field{number, m[3], shapes[m[1]], typ})
		}
	}
}

// add writes a message and those that it has, each once, and returns its place.
func (s *schema) add(name string) int {
	if at, ok := s.index[name]; ok {
		return at
	}
	at := len(s.lines)
	s.index[name], s.lines = at, append(s.lines, "")
	var words []string
	for _, f := range s.messages[name] {
		typ := simple[f.typ]
		if typ == "" {
			typ = strconv.Itoa(s.add(f.typ))
		}
		word := f.name
		if f.shape+typ != "s" {
			word += ":" + f.shape + typ
		}
		words = append(words, make([]string, max(0, f.number-len(words)))...)
		words[f.number-1] = word
	}
	s.lines[at] = strings.Join(words, " ")
	return at
}
