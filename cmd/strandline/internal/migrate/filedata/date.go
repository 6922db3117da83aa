package filedata

import (
	"strconv"
	"strings"
	"time"
)

// Durations in milliseconds.
const (
	minute = 60 * 1000
	hour   = 60 * minute
	day    = 24 * hour
)

// dateOrder is a set of orders of the day, the month and the year.
type dateOrder uint8

const (
	dayFirst dateOrder = 1 << iota
	monthFirst
	yearFirst
	anyOrder = dayFirst | monthFirst | yearFirst
)

// String returns the values of --date-order that are in the set.
func (o dateOrder) String() string {
	var names []string
	for i, name := range []string{"dmy", "mdy", "ymd"} {
		if o&(1<<i) != 0 {
			names = append(names, name)
		}
	}
	return strings.Join(names, " or ")
}

// choice returns the flag for the first order in the set.
func (o dateOrder) choice() choice { return choice{"date-order", (o & -o).String()} }

// date is a date and an optional time of day as they are written, before the order of the fields is known.
type date struct {
	fields, widths [3]int
	orders         dateOrder // that the notation allows
	dotted         bool
	clock          clock
	hasClock       bool
}

// clock is a time of day.
type clock struct {
	ms           int64
	offset       int64 // from UTC, in milliseconds
	hasOffset    bool
	abbreviation string // of a time zone, such as CEST
}

// cutDigits splits a number of at most limit digits off s. Its width is 0 if there is none.
func cutDigits(s string, limit int) (n, width int, rest string) {
	for width < min(limit, len(s)) && isDigit(s[width]) {
		n = 10*n + int(s[width]-'0')
		width++
	}
	return n, width, s[width:]
}

// cutFraction splits the digits of a fraction of a second off s, and truncates it to milliseconds.
func cutFraction(s string) (ms int, rest string) {
	ms, width, rest := cutDigits(s, 3)
	return ms * [...]int{0, 100, 10, 1}[width], strings.TrimLeft(rest, "0123456789")
}

// cutMonth splits an English month name or its abbreviation off s. It returns 0 if there is none.
func cutMonth(s string) (month int, rest string) {
	n := 0
	for n < len(s) && s[n]|0x20 >= 'a' && s[n]|0x20 <= 'z' {
		n++
	}
	for m := time.January; m <= time.December && n >= 3; m++ {
		if name := m.String(); n <= len(name) && strings.EqualFold(name[:n], s[:n]) {
			return int(m), s[n:]
		}
	}
	return 0, s
}

// parseDate parses three fields such as 2024-03-14, 14.03.2024, 3/14/24 or Mar 14, 2024, and the time
// of day that may follow them.
func parseDate(s string) (d date, ok bool) {
	s = strings.ReplaceAll(s, "\u00a0", " ")
	monthName := -1
	var separators [3]string
	for i := range d.fields {
		if i > 0 {
			rest := strings.TrimLeft(s, "-/., ")
			if separators[i], s = s[:len(s)-len(rest)], rest; separators[i] == "" {
				return d, false
			}
		}
		if d.fields[i], d.widths[i], s = cutDigits(s, 4); d.widths[i] == 0 {
			if d.fields[i], s = cutMonth(s); d.fields[i] == 0 || monthName >= 0 {
				return d, false
			}
			monthName = i
		}
	}
	if monthName < 0 && (separators[1] != separators[2] || separators[1][0] == ',' || separators[1][0] == ' ') {
		return d, false
	}
	if s != "" {
		rest := strings.TrimLeft(s, "Tt_, ")
		if d.clock, d.hasClock = parseClock(rest); !d.hasClock || rest == s {
			return d, false
		}
	}
	d.dotted = separators[1][0] == '.'
	d.orders = d.possibleOrders(monthName)
	return d, d.orders != 0
}

func (d *date) possibleOrders(monthName int) dateOrder {
	w := d.widths
	switch {
	case w[1] > 2 || w[0] == 3 || monthName == 2:
		return 0
	case w[0] == 4 && w[2] <= 2:
		return yearFirst
	case w[0] == 4 || w[2] != 2 && w[2] != 4:
		return 0
	case monthName == 0:
		return monthFirst
	case monthName == 1:
		return dayFirst
	case d.dotted && !d.hasClock && w[0]+w[1]+w[2] < 6: // a version number such as 1.2.10
		return 0
	case w[2] == 4 || w[0] == 1:
		return dayFirst | monthFirst
	}
	return anyOrder
}

// wall returns the milliseconds since 1970 on the wall clock, if the date exists in the given order.
func (d *date) wall(order dateOrder) (int64, bool) {
	y, m, n := 0, 1, 2
	switch order {
	case dayFirst:
		y, n = 2, 0
	case monthFirst:
		y, m, n = 2, 0, 1
	}
	year := d.fields[y]
	if d.widths[y] == 2 {
		year = fullYear(year)
	}
	t := time.Date(year, time.Month(d.fields[m]), d.fields[n], 0, 0, 0, 0, time.UTC)
	_, month, dayOfMonth := t.Date()
	return t.UnixMilli() + d.clock.ms, int(month) == d.fields[m] && dayOfMonth == d.fields[n]
}

// fullYear returns the year from 1969 to 2068 that ends in two digits, as in POSIX.
func fullYear(digits int) int { return 1969 + (digits+31)%100 }

// validOrders returns those of the given orders in which the date exists.
func (d *date) validOrders(orders dateOrder) (valid dateOrder) {
	for order := dayFirst; order <= yearFirst; order <<= 1 {
		if _, ok := d.wall(order); ok {
			valid |= order
		}
	}
	return valid & orders & d.orders
}

// parseClock parses a time of day such as 9:30, 09:30:15.250Z or 9:30 PM +01:00. Fractions are
// truncated to milliseconds. With seconds, the leading zeros are optional; without, 16:9 is not a time.
func parseClock(s string) (c clock, ok bool) {
	h, width, s := cutDigits(s, 2)
	s, ok = strings.CutPrefix(s, ":")
	m, minuteWidth, s := cutDigits(s, 2)
	if width == 0 || !ok || minuteWidth == 0 || minuteWidth == 1 && !strings.HasPrefix(s, ":") || m > 59 {
		return c, false
	}
	if rest, ok := strings.CutPrefix(s, ":"); ok {
		var seconds int
		if seconds, width, s = cutDigits(rest, 2); width == 0 || seconds > 59 {
			return c, false
		}
		if c.ms = 1000 * int64(seconds); len(s) > 1 && (s[0] == '.' || s[0] == ',') && isDigit(s[1]) {
			ms, rest := cutFraction(s[1:])
			c.ms += int64(ms)
			s = rest
		}
	}
	if s = strings.TrimSpace(s); len(s) >= 2 && (strings.EqualFold(s[:2], "am") || strings.EqualFold(s[:2], "pm")) {
		if h == 0 || h > 12 {
			return c, false
		}
		if h %= 12; s[0]|0x20 == 'p' {
			h += 12
		}
		s = strings.TrimSpace(s[2:])
	}
	if c.ms += int64(h)*hour + int64(m)*minute; c.ms > day { // 24:00 is the end of the day.
		return c, false
	}
	if c.offset, c.hasOffset = parseOffset(s); !c.hasOffset && len(s) >= 2 && len(s) <= 5 && strings.Trim(s, "ABCDEFGHIJKLMNOPQRSTUVWXYZ") == "" {
		c.abbreviation, s = s, ""
	}
	return c, s == "" || c.hasOffset
}

// parseOffset parses Z, UTC, GMT, or an offset such as +01, -0530 or UTC+01:00, into milliseconds.
func parseOffset(s string) (int64, bool) {
	if len(s) >= 3 && (strings.EqualFold(s[:3], "utc") || strings.EqualFold(s[:3], "gmt")) {
		if s = s[3:]; s == "" {
			return 0, true
		}
	}
	if s == "" || s[0] != '+' && s[0] != '-' {
		return 0, s == "Z" || s == "z"
	}
	h, width, rest := cutDigits(s[1:], 2)
	m, minuteWidth, rest := cutDigits(strings.TrimPrefix(rest, ":"), 2)
	offset := int64(h)*hour + int64(m)*minute
	if s[0] == '-' {
		offset = -offset
	}
	return offset, width > 0 && minuteWidth != 1 && rest == "" && h <= 14 && m <= 59
}

// parseCompactDate parses a date without separators, from 20240314 to 20240314100000.
func parseCompactDate(s string) (wall int64, ok bool) {
	const layout = "20060102150405"
	if len(s) < 8 || len(s) > len(layout) || len(s)%2 != 0 {
		return 0, false
	}
	if year, err := strconv.Atoi(s[:4]); err != nil || year < 1970 || year > 2099 {
		return 0, false
	}
	if strings.TrimRight(s[8:], "0") == "24" { // the end of the day
		s, wall = s[:8], day
	}
	t, err := time.Parse(layout[:len(s)], s)
	return wall + t.UnixMilli(), err == nil
}
