package notation

import (
	"bytes"
	"errors"
	"io"
	"os"
)

// Rewrite replaces the text of an open file in place, so that the file keeps its links, owner and
// mode. Empty lines at its end must mean nothing: the file first grows by them, so that a full disk
// leaves the old text whole, and they hide the rest of a longer text until that is cut off.
func Rewrite(file *os.File, text []byte) error {
	size, err := file.Seek(0, io.SeekEnd)
	if err != nil {
		return err
	}
	padded := bytes.Repeat([]byte{'\n'}, max(int(size), len(text)))
	if _, err := file.Write(padded[size:]); err != nil {
		return errors.Join(err, file.Truncate(size))
	}
	copy(padded, text)
	if _, err := file.WriteAt(padded, 0); err != nil {
		return err
	}
	return errors.Join(file.Truncate(int64(len(text))), file.Sync())
}
