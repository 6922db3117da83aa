package exec

import (
	"cmp"
	"strconv"
	"strings"
)

// naturalLess reports whether a precedes b in the order of sort_by_label. It divides both into runs of digits and of other
// bytes, and compares two runs as numbers if both fit in an int. As in Prometheus, an empty string neither precedes nor
// follows any other, and 1 and 01 precede each other.
func naturalLess(a, b string) bool {
	if a == "" || b == "" {
		return false
	}

	skipped := commonRuns(a, b)
	a = a[skipped:]
	b = b[skipped:]
	for {
		x, y := firstRun(a), firstRun(b)
		if order := compareRuns(x, y); order != 0 {
			return order < 0
		}

		a = a[len(x):]
		b = b[len(y):]
		if a == "" || b == "" {
			return a == ""
		}
	}
}

// commonRuns returns the length of some leading runs that two strings share, and after which both continue.
func commonRuns(a, b string) int {
	n := 0
	for n < len(a) && n < len(b) && a[n] == b[n] {
		n++
	}

	// The run of the last common byte can continue differently in each string.
	start := max(0, n-1)
	for start > 0 && isDigit(a[start-1]) == isDigit(a[start]) {
		start--
	}
	return start
}

// firstRun returns the leading digits of a string that is not empty, or else its text up to the first digit.
func firstRun(s string) string {
	n := 1
	for n < len(s) && isDigit(s[n]) == isDigit(s[0]) {
		n++
	}
	return s[:n]
}

func compareRuns(a, b string) int {
	// For two numbers of the same length, both orders agree.
	if len(a) != len(b) && isDigit(a[0]) && isDigit(b[0]) {
		x, errX := strconv.Atoi(a)
		y, errY := strconv.Atoi(b)
		if errX == nil && errY == nil {
			return cmp.Compare(x, y)
		}
	}
	return strings.Compare(a, b)
}

func isDigit(c byte) bool { return '0' <= c && c <= '9' }
