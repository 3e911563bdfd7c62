package archive

import (
	"os"
	"path/filepath"
	"testing"
)

func TestRotatedKeys(t *testing.T) {
	file := filepath.Join(t.TempDir(), "secret")
	env := map[string]string{
		"AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "first",
		"AWS_SECRET_ACCESS_KEY_FILE": file, "AWS_SESSION_TOKEN_FILE": file + ".missing",
	}
	k := &keys{getenv: func(name string) string { return env[name] }}
	for _, want := range []string{"first", "second"} {
		if err := os.WriteFile(file, []byte(want+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := k.Retrieve(); err != nil || got.SecretAccessKey != want {
			t.Errorf("%+v, %v, want %s", got, err, want)
		}
	}
}
