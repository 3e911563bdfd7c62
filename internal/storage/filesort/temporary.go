package filesort

import (
	"os"
)

// Temporary makes a file in dir that has no name, where the system allows that: its space
// comes back even if the process is killed. Discard ends it.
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
