package filedata

import (
	"fmt"
	"strings"
	"time"
	"unicode"
)

// timeFormat is the value of --time-format, in the notation of strptime. The empty format matches nothing.
// Package time cannot be used, because it does not report whether a time has an offset, and requires padding.
type timeFormat string

func newTimeFormat(s string) (timeFormat, error) {
	s = strings.NewReplacer("%%", "%%", "%F", "%Y-%m-%d", "%T", "%H:%M:%S", "%e", "%d", "%B", "%b", "%A", "%a").Replace(s)
	used := ""
	for i := 0; i < len(s); i++ {
		if s[i] != '%' {
			continue
		}
		i++
		if i == len(s) || !strings.Contains("YymbdjaHIMSfpz%", s[i:i+1]) {
			return "", fmt.Errorf("--time-format: %q is not supported; use %%Y, %%y, %%m, %%b, %%d, %%j, %%a, %%H, %%I, %%p, %%M, %%S, %%f or %%z", s[i-1:min(i+1, len(s))])
		}
		used += s[i : i+1]
	}
	has := func(letters string) bool { return strings.ContainsAny(used, letters) }
	switch {
	case s != "" && (!has("Yy") || !has("j") && (!has("mb") || !has("d"))):
		return "", fmt.Errorf("--time-format: expected a year, a month and a day, as in %%d.%%m.%%Y %%H:%%M:%%S, got %q", s)
	case has("I") != has("p"):
		return "", fmt.Errorf("--time-format: %%I and %%p must be used together, got %q", s)
	}
	return timeFormat(s), nil
}

// timeFields are the values of the directives of a timeFormat.
type timeFields struct {
	year, month, day, yearDay      int
	hour, minute, second, ms, noon int
	offset                         int64
	hasOffset                      bool
}

// scan matches all of s with the start of the format, and returns the rest of the format.
func (f timeFormat) scan(s string) (x timeFields, rest string, ok bool) {
	for rest, ok = string(f), f != ""; ok && rest != "" && s != ""; {
		switch {
		case rest[0] == '%':
			s, ok = x.cut(rest[1], s)
			rest = rest[2:]
		case rest[0] == ' ':
			trimmed := strings.TrimLeft(s, " \u00a0\u202f")
			ok = trimmed != s
			s, rest = trimmed, strings.TrimLeft(rest, " ")
		default:
			ok = s[0] == rest[0]
			s, rest = s[1:], rest[1:]
		}
	}
	return x, rest, ok && s == ""
}

// cut reads the value of a directive from the start of s.
func (x *timeFields) cut(directive byte, s string) (rest string, ok bool) {
	number := func(field *int, digits, least, most int) (string, bool) {
		n, width, rest := cutDigits(s, digits)
		*field = n
		return rest, width > 0 && n >= least && n <= most
	}
	switch directive {
	case 'Y':
		return number(&x.year, 4, 1000, 9999)
	case 'y':
		rest, ok = number(&x.year, 2, 0, 99)
		x.year = fullYear(x.year)
	case 'm':
		return number(&x.month, 2, 1, 12)
	case 'b':
		x.month, rest = cutMonth(s)
		ok = x.month > 0
	case 'd':
		return number(&x.day, 2, 1, 31)
	case 'j':
		return number(&x.yearDay, 3, 1, 366)
	case 'a':
		rest = strings.TrimLeftFunc(s, unicode.IsLetter)
		ok = rest != s
	case 'H':
		return number(&x.hour, 2, 0, 24)
	case 'I':
		rest, ok = number(&x.hour, 2, 1, 12)
		x.hour %= 12
	case 'p':
		half := strings.ToLower(s[:min(2, len(s))])
		x.noon = 12 * count(half == "pm")
		return s[min(2, len(s)):], half == "am" || half == "pm"
	case 'M':
		return number(&x.minute, 2, 0, 59)
	case 'S':
		return number(&x.second, 2, 0, 59)
	case 'f':
		x.ms, rest = cutFraction(s)
		ok = rest != s
	case 'z':
		rest = strings.TrimLeft(s, "+-:0123456789ZUTCGM")
		x.offset, x.hasOffset = parseOffset(s[:len(s)-len(rest)])
		ok = x.hasOffset
	default:
		return strings.CutPrefix(s, "%")
	}
	return rest, ok
}

// parse returns the wall clock time of s, and its offset from UTC if it has one.
func (f timeFormat) parse(s string) (wall int64, c clock, ok bool) {
	x, rest, ok := f.scan(s)
	date := time.Date(x.year, time.Month(x.month), x.day, 0, 0, 0, 0, time.UTC)
	exists := date.Day() == x.day
	if x.yearDay > 0 {
		date = time.Date(x.year, time.January, x.yearDay, 0, 0, 0, 0, time.UTC)
		exists = date.Year() == x.year
	}
	c = clock{ms: int64(x.hour+x.noon)*hour + int64(x.minute)*minute + int64(1000*x.second+x.ms), offset: x.offset, hasOffset: x.hasOffset}
	return date.UnixMilli() + c.ms, c, ok && rest == "" && exists && c.ms <= day
}

// matches reports whether a cell has the format, or its part before a space. That is the date if the time of
// day has its own column, and whole is false then.
func (f timeFormat) matches(cell string) (ok, whole bool) {
	x, rest, ok := f.scan(cell)
	return ok && (rest == "" || rest[0] == ' ' && x.year != 0), ok && rest == ""
}

// isTimestamp reports whether a cell has the format, or looks like a date or a Unix time.
func (f timeFormat) isTimestamp(cell string) bool {
	ok, _ := f.matches(cell)
	return ok || isTimestamp(cell)
}
