//go:build unix

package cli

import (
	"log/slog"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/miruvor/miruvor/internal/api/httpapi"
	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/kvfake"
)

var (
	shellBlock = regexp.MustCompile("(?ms)^```sh\n(.*?)^```")
	// notRun matches lines that start servers, run until Ctrl-C, or need another
	// program.
	notRun = regexp.MustCompile(
		`(?m)^.*\b(go (build|test)|demo|start|watch|keep-alive|bench|etcdctl)\b.*\n`)
)

// TestManualCommands runs the commands of README.md and docs/reference/cli.md, those of each page
// with a new store. A command that fails ends the script.
func TestManualCommands(t *testing.T) {
	for _, page := range []string{"README.md", "docs/reference/cli.md"} {
		t.Run(page, func(t *testing.T) {
			text, err := os.ReadFile(filepath.Join("../..", page))
			if err != nil {
				t.Fatal(err)
			}
			store := kvfake.New()
			policy := auth.Policy{BcryptCost: auth.BcryptCostMin}
			users := auth.NewKeeper(store, slog.New(slog.DiscardHandler), policy)
			defer users.Close()
			guard := auth.NewGuard(store, users)
			server := httptest.NewServer(httpapi.New(guard, httpapi.Options{
				Maintainer: guard, Nodes: guard, Users: users, Versions: store,
			}))
			defer server.Close()
			endpoint := strings.TrimPrefix(server.URL, "http://")
			script := "set -ex\n"
			for _, block := range shellBlock.FindAllStringSubmatch(string(text), -1) {
				script += notRun.ReplaceAllString(block[1], "")
			}
			if n := strings.Count(script, "\n"); n < 5 {
				t.Fatalf("only %d lines", n)
			}
			script = strings.NewReplacer("./miruvor ", "miruvor ", "localhost:2379", endpoint,
				"curl ", "curl --fail-with-body -sS ").Replace(script)
			shell := exec.CommandContext(t.Context(), "sh", "-c", script)
			shell.Dir = t.TempDir()
			shell.Env = append(os.Environ(),
				"MIRUVOR_ENDPOINTS="+endpoint, "GORACE=atexit_sleep_ms=0")
			for name, content := range map[string]string{
				"photo.jpg":    "\xff\xd8",
				"settings.env": "HOST=localhost\nPORT=8080\n",
				"stock.csv":    "id,name,price\n001,nut,0.10\n",
			} {
				err := os.WriteFile(filepath.Join(shell.Dir, name), []byte(content), 0o600)
				if err != nil {
					t.Fatal(err)
				}
			}
			if out, err := shell.CombinedOutput(); err != nil {
				t.Errorf("%v\n%s", err, out)
			}
		})
	}
}
