package processes

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

// BuildRelease returns the program of a commit of the repository around the working directory. It
// builds that once, and keeps it in the user's cache.
func BuildRelease(ctx context.Context, commit string) (program string, err error) {
	run := func(dir string, args ...string) string {
		if err != nil {
			return ""
		}
		var out, problems bytes.Buffer
		cmd := exec.CommandContext(ctx, args[0], args[1:]...)
		cmd.Dir, cmd.Stdout, cmd.Stderr = dir, &out, &problems
		if err = cmd.Run(); err != nil {
			err = fmt.Errorf("%v: %w\n%s", args, err, &problems)
		}
		return string(bytes.TrimSpace(out.Bytes()))
	}
	root := run(".", "git", "rev-parse", "--show-toplevel")
	hash := run(root, "git", "rev-parse", commit+"^{commit}")
	if err != nil {
		return "", err
	}
	cache, err := os.UserCacheDir()
	if err != nil {
		cache = os.TempDir()
	}
	program = filepath.Join(cache, "miruvor-releases", hash, "miruvor")
	if _, err := os.Stat(program); err == nil {
		return program, nil
	}
	source, err := os.MkdirTemp("", "miruvor-release")
	if err != nil {
		return "", err
	}
	defer func() { _ = os.RemoveAll(source) }()
	packed, built := filepath.Join(source, "source.tar"), fmt.Sprint(program, ".", os.Getpid())
	run(root, "git", "archive", "-o", packed, hash)
	run(source, "tar", "-xf", packed)
	run(source, "go", "build", "-buildvcs=false", "-o", built, ".")
	if err != nil {
		return "", err
	}
	return program, os.Rename(built, program)
}
