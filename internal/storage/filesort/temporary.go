package filesort

import (
	"os"
)

// Temporary creates a file in dir and unlinks it where the OS allows, so that its space
// is freed even if the process is killed. The caller must call Discard.
func Temporary(dir string) (*os.File, error) {
	file, err := os.CreateTemp(dir, "miruvor-*.unfinished")
	if err == nil {
		_ = os.Remove(file.Name()) // else Discard does
	}
	return file, err
}

// Discard closes and removes a temporary file.
func Discard(file *os.File) {
	_ = file.Close()
	_ = os.Remove(file.Name())
}
