package term

import (
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/spf13/pflag"

	"github.com/miruvor/miruvor/internal/notation"
)

// tolerantValue is a flag that accepts numbers, booleans or durations in all forms of
// package notation.
type tolerantValue struct {
	pflag.Value
	// plain converts a text to the form that Value accepts.
	plain func(text string) (string, error)
}

// Set implements pflag.Value.
func (v *tolerantValue) Set(text string) error {
	text, err := v.plain(text)
	if err != nil {
		return err
	}
	err = v.Value.Set(text)
	var number *strconv.NumError
	if errors.As(err, &number) {
		return errors.New("it is out of range")
	}
	return err
}

// Tolerant returns value with all forms of its kind, or value itself if it has its own.
func Tolerant(value pflag.Value) pflag.Value {
	var plain func(string) (string, error)
	switch value.Type() {
	case "int", "int64", "uint32", "uint64":
		plain = func(text string) (string, error) {
			n, err := notation.Whole(text)
			if value.Type() == "uint64" && err != nil {
				return text, nil //nolint:nilerr // Value may accept more forms
			}
			return strconv.FormatInt(n, 10), err
		}
	case "bool":
		plain = func(text string) (string, error) {
			b, err := notation.Bool(text)
			return strconv.FormatBool(b), err
		}
	case "duration":
		plain = func(text string) (string, error) {
			d, err := notation.Duration(text)
			return d.String(), err
		}
	default:
		return value
	}
	return &tolerantValue{value, plain}
}

// sizeValue is a flag for a number of bytes.
type sizeValue[T int | int64] struct{ bytes *T }

// AddSize adds such a flag.
func AddSize[T int | int64](flags *pflag.FlagSet, bytes *T, name string, value T, usage string) {
	*bytes = value
	flags.Var(sizeValue[T]{bytes}, name, usage)
	flags.Lookup(name).DefValue = shortSize(int64(value))
}

// shortSize returns a number of bytes as people type it, such as 1.5MiB.
func shortSize(n int64) string {
	for i, unit := range []string{"GiB", "MiB", "KiB"} {
		if size := int64(1) << (30 - 10*i); n >= size && n*10%size == 0 {
			return strconv.FormatFloat(float64(n)/float64(size), 'f', -1, 64) + unit
		}
	}
	return strconv.FormatInt(n, 10)
}

// String implements pflag.Value.
func (v sizeValue[T]) String() string {
	if v.bytes == nil {
		return "0"
	}
	return strconv.FormatInt(int64(*v.bytes), 10)
}

// Type implements pflag.Value. The help shows it.
func (v sizeValue[T]) Type() string { return "size" }

// Set implements pflag.Value.
func (v sizeValue[T]) Set(text string) error {
	n, err := notation.Bytes(text)
	if err != nil {
		return err
	}
	*v.bytes = T(n)
	return nil
}

// pathValue is a flag for a file or a directory. A shell does not expand the ~ in
// --data=~/data.
type pathValue struct{ path *string }

// AddPath adds such a flag.
func AddPath(flags *pflag.FlagSet, path *string, name, value, usage string) {
	*path = value
	flags.Var(pathValue{path}, name, usage)
}

// String implements pflag.Value.
func (v pathValue) String() string {
	if v.path == nil {
		return ""
	}
	return *v.path
}

// Type implements pflag.Value.
func (v pathValue) Type() string { return "string" }

// Set implements pflag.Value.
func (v pathValue) Set(text string) (err error) {
	*v.path, err = AtHome(text)
	return err
}

// AtHome replaces a leading ~ of path by the home directory. If a file with the literal
// name exists, path stays unchanged.
func AtHome(path string) (string, error) {
	if path == "" || path[0] != '~' && path[0] != '$' {
		return path, nil
	}
	if _, err := os.Lstat(path); err == nil {
		return path, nil
	}
	rest, ok := strings.CutPrefix(path, "~")
	if !ok {
		return path, errors.New("variables are not replaced here: write the path in full")
	}
	home, err := os.UserHomeDir()
	switch {
	case rest != "" && rest[0] != '/':
		return path, errors.New("write the home directory of another user in full")
	case err != nil:
		return path, errors.New("nothing says where the home directory is: write it in full")
	}
	return filepath.Join(home, rest), nil
}
