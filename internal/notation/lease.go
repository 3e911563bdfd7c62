package notation

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// etcdctlDigits is the width of a lease ID in etcdctl's hexadecimal output.
const etcdctlDigits = 16

var errLease = errors.New("it must be a whole number other than 0, " +
	"or hexadecimal as etcdctl shows it")

// Lease parses a lease ID. It is decimal, unless it has letters, starts with 0x, or is
// zero-padded to etcdctl's width.
func Lease(text string) (int64, error) {
	text = strings.TrimSpace(text)
	sign := "+"
	if strings.HasPrefix(text, "-") {
		sign = "-"
	}
	digits, isHex := strings.CutPrefix(strings.ToLower(strings.TrimPrefix(text, "-")), "0x")
	if !isHex {
		isHex = strings.ContainsAny(digits, "abcdef") ||
			len(text) == etcdctlDigits && digits[0] == '0'
	}
	base := 10
	if isHex {
		base = 16
	}
	id, err := strconv.ParseInt(sign+digits, base, 64)
	if err != nil || id == 0 {
		return 0, errLease
	}
	return id, nil
}

// LeaseAdvice returns a hint for a decimal id that may have been copied from etcdctl's
// hexadecimal output, or "".
func LeaseAdvice(id int64) string {
	text := strconv.FormatInt(id, 10)
	digits := strings.TrimPrefix(text, "-")
	if len(text) != etcdctlDigits && len(digits) != etcdctlDigits {
		return ""
	}
	sign := strings.TrimSuffix(text, digits)
	return fmt.Sprintf("; if etcdctl has shown it, it is hexadecimal: write %s0x%s", sign, digits)
}
