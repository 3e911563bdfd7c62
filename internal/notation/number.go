package notation

import (
	"errors"
	"fmt"
	"math/big"
	"strconv"
	"strings"

	"github.com/miruvor/miruvor/internal/lazy"
)

var (
	errWhole = errors.New("it must be a whole number, such as 1000")
	errRange = errors.New("it is out of range")
)

// decimal matches a number with an optional fraction and exponent. The exponent is
// bounded to keep parsing fast.
var decimal = lazy.Regexp(`^[+-]?(\d+(\.\d*)?|\.\d+)([eE][+-]?\d{1,2})?$`)

// Whole parses an integer: 1000, 1_000, 1e3, 1000.0 or 0x3e8.
func Whole(text string) (int64, error) {
	text = strings.TrimSpace(text)
	n, err := strconv.ParseInt(text, 10, 64)
	other, err2 := strconv.ParseInt(text, 0, 64)
	switch {
	case err == nil && err2 == nil && n != other:
		return 0, fmt.Errorf("it begins with a zero, as octal numbers do: write %d", n)
	case err == nil:
		return n, nil
	case errors.Is(err, strconv.ErrRange):
		return 0, errRange
	case err2 == nil:
		return other, nil
	}
	exact, ok := rational(text)
	if !ok || !exact.IsInt() {
		return 0, errWhole
	}
	if !exact.Num().IsInt64() {
		return 0, errRange
	}
	return exact.Num().Int64(), nil
}

// rational is the exact value of a decimal number.
func rational(text string) (*big.Rat, bool) {
	if !decimal().MatchString(text) {
		return nil, false
	}
	return new(big.Rat).SetString(text)
}

// units maps lower-case size units to bytes. As in SI and Kubernetes, a prefix is binary
// with an i and decimal without.
var units = map[string]int64{
	"": 1, "b": 1, "byte": 1, "bytes": 1,
	"k": 1e3, "kb": 1e3, "ki": 1 << 10, "kib": 1 << 10,
	"m": 1e6, "mb": 1e6, "mi": 1 << 20, "mib": 1 << 20,
	"g": 1e9, "gb": 1e9, "gi": 1 << 30, "gib": 1 << 30,
	"t": 1e12, "tb": 1e12, "ti": 1 << 40, "tib": 1 << 40,
}

var errSize = errors.New("it must be a number of bytes, such as 8589934592 or 8GiB")

// Bytes parses a size, such as 8589934592, 8GiB or 8Gi (all equal); 8GB, 8G or 8 GB
// (8000000000 bytes); or 1.5MiB.
func Bytes(text string) (int64, error) {
	text = strings.TrimSpace(text)
	if n, err := Whole(text); err == nil || errors.Is(err, errRange) {
		return n, err
	}
	end := strings.LastIndexAny(text, "0123456789.") + 1
	unit, ok := units[strings.ToLower(strings.TrimSpace(text[end:]))]
	number := strings.TrimSpace(text[:end])
	exact, ok2 := rational(strings.ReplaceAll(number, "_", ""))
	if !ok || !ok2 {
		return 0, errSize
	}
	exact.Mul(exact, new(big.Rat).SetInt64(unit))
	// Truncate to whole bytes.
	whole := new(big.Int).Quo(exact.Num(), exact.Denom())
	if !whole.IsInt64() {
		return 0, errRange
	}
	if whole.Sign() == 0 && exact.Sign() != 0 { // 0 often switches something off
		return 0, errors.New("it is less than a byte; give a unit, as in 0.5GiB")
	}
	return whole.Int64(), nil
}

// Bool reads true or false, also as yes, no, on and off.
func Bool(text string) (bool, error) {
	switch strings.ToLower(strings.TrimSpace(text)) {
	case "true", "t", "1", "yes", "y", "on":
		return true, nil
	case "false", "f", "0", "no", "n", "off":
		return false, nil
	}
	return false, errors.New("it must be true or false")
}
