package notation

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// etcdctlDigits is the width of a lease ID in etcdctl's hexadecimal output.
const etcdctlDigits = 16

var errLease = errors.New("it must be a positive whole number, " +
	"or hexadecimal as etcdctl shows it")

// Lease parses a lease ID. It is decimal, unless it has letters, starts with 0x, or is
// zero-padded to etcdctl's width.
func Lease(text string) (int64, error) {
	text = strings.TrimSpace(text)
	digits, isHex := strings.CutPrefix(strings.ToLower(text), "0x")
	if !isHex {
		isHex = strings.ContainsAny(digits, "abcdef") ||
			len(digits) == etcdctlDigits && digits[0] == '0'
	}
	base := 10
	if isHex {
		base = 16
	}
	id, err := strconv.ParseInt(digits, base, 64)
	if err != nil || id <= 0 || strings.HasPrefix(digits, "+") {
		return 0, errLease
	}
	return id, nil
}

// LeaseAdvice returns a hint for a decimal id that may have been copied from etcdctl's
// hexadecimal output, or "".
func LeaseAdvice(id int64) string {
	text := strconv.FormatInt(id, 10)
	if len(text) != etcdctlDigits {
		return ""
	}
	return fmt.Sprintf("; if etcdctl has shown it, it is hexadecimal: write 0x%s", text)
}
