package config

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/miruvor/miruvor/internal/node/datadir"
)

func TestOnlyANewFollowerNeedsOneShard(t *testing.T) {
	c := Default()
	c.Name, c.Dir, c.Follow, c.InitialShards = "n1", t.TempDir(), []string{"127.0.0.1:1"}, 2
	if _, err := c.Resolve(); !strings.Contains(fmt.Sprint(err), "one shard") {
		t.Errorf("with an empty directory: %v", err)
	}
	if err := os.WriteFile(filepath.Join(c.Dir, datadir.DescriptionFile), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Resolve(); err != nil {
		t.Errorf("with the directory of an old primary: %v", err)
	}
}

func TestFileOfTheFollowUser(t *testing.T) {
	c := Default()
	c.Name, c.Dir, c.Follow = "n1", t.TempDir(), []string{"127.0.0.1:1"}
	c.FollowUserFile = filepath.Join(t.TempDir(), "user")
	for _, file := range []struct {
		text    string
		mode    os.FileMode
		refusal string
	}{
		{"\ufeffroot:a:b\r\n", 0o640, ""},
		{"root:a:b", 0o644, "every user may read"},
		{"secret\n", 0o600, "name:password"},
		{"root:secret\nother:b\n", 0o600, "one line"},
	} {
		err := errors.Join(os.WriteFile(c.FollowUserFile, []byte(file.text), 0o600),
			os.Chmod(c.FollowUserFile, file.mode))
		if err != nil {
			t.Fatal(err)
		}
		r, err := c.Resolve()
		if text := fmt.Sprint(err); (err == nil) != (file.refusal == "") ||
			!strings.Contains(text, file.refusal) || strings.Contains(text, "secret") ||
			err == nil && r.Source.Password != "a:b" {
			t.Errorf("%+v: %v", file, err)
		}
	}
}
