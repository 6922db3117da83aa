package filedata

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/strandline-db/strandline/server/ingest"
)

const (
	// serialDays is the unit of a spreadsheet's serial dates, which are local times.
	serialDays = 24 * time.Hour
	// serialUnixEpoch is the serial date of 1970-01-01.
	serialUnixEpoch = 25569
	// fileTime is the unit of Windows file times, which start in 1601.
	fileTime = 100 * time.Nanosecond
	// fileTimeUnixEpoch is the file time of 1970-01-01, in milliseconds.
	fileTimeUnixEpoch = 11644473600000
	// maxTimestamp is in the year 5138, in milliseconds.
	maxTimestamp = 1e14
)

// instant is a time in milliseconds. The two values differ if it is a local time in the hour that is
// repeated when daylight saving time ends.
type instant struct{ earlier, later int64 }

// timeParser parses the cells of the time column.
type timeParser struct {
	format       timeFormat    // if set, it replaces the detection of the unit and the order
	unit         time.Duration // of numbers; 0 until it is detected
	unitFromFlag bool
	orders       dateOrder // that are still possible for dates such as 03/04/2026
	orderIsSet   bool      // by the flag
	zone         *zone     // nil: local times are an error
	repeatedHour string

	sawLocal, sawUnordered bool // for the description
}

func newTimeParser(o *Options) (*timeParser, error) {
	p := &timeParser{unitFromFlag: o.Precision != "", orderIsSet: o.DateOrder != "", repeatedHour: strings.ToLower(o.RepeatedHour)}
	loc, err := o.location()
	if err != nil {
		return nil, err
	}
	if p.format, err = newTimeFormat(o.TimeFormat); err != nil {
		return nil, err
	}
	if p.format != "" && (p.unitFromFlag || p.orderIsSet) {
		return nil, errors.New("--time-format cannot be combined with --precision or --date-order")
	}
	if loc != nil {
		p.zone = &zone{loc: loc}
	}
	if strings.EqualFold(o.Precision, "serial") {
		p.unit = serialDays
	} else if strings.EqualFold(o.Precision, "filetime") {
		p.unit = fileTime
	} else if p.unitFromFlag {
		if p.unit, err = ingest.ParsePrecision(o.Precision); err != nil {
			return nil, fmt.Errorf("--precision: expected ns, us, ms, s, m, h, serial or filetime, got %q", o.Precision)
		}
	}
	if p.orders = map[string]dateOrder{"": anyOrder, "dmy": dayFirst, "mdy": monthFirst, "ymd": yearFirst}[strings.ToLower(o.DateOrder)]; p.orders == 0 {
		return nil, fmt.Errorf("--date-order: expected dmy, mdy or ymd, got %q", o.DateOrder)
	}
	if p.repeatedHour != "" && p.repeatedHour != "earlier" && p.repeatedHour != "later" {
		return nil, fmt.Errorf("--repeated-hour: expected earlier or later, got %q", o.RepeatedHour)
	}
	return p, nil
}

// unixUnit returns the unit in which n is a Unix time from 1973 to 2286, or 0 if there is none.
func unixUnit(n float64) time.Duration {
	for unit := time.Second; unit > 0; unit /= 1000 {
		if seconds := n * unit.Seconds(); seconds >= 1e8 && seconds < 1e10 {
			return unit
		}
	}
	return 0
}

// isTimestamp reports whether a cell looks like a date or a Unix time.
func isTimestamp(s string) bool {
	n, isNumber := anyNumber(s)
	if !isNumber {
		_, isDate := parseDate(s)
		return isDate
	}

	const firstCompactDate = 1970_01_01
	if n < firstCompactDate {
		return false
	}
	_, compact := parseCompactDate(s)
	return compact || unixUnit(n) != 0
}

// learn detects the unit and the date order from the time cells at the start of the file.
func (p *timeParser) learn(rows []row, cell func([]string) string) error {
	if p.format != "" {
		return nil
	}
	var numbers, compact, unlikely, decidedAt int
	for _, r := range rows {
		s := cell(r.cells)
		if n, ok := anyNumber(s); ok {
			if _, ok := parseCompactDate(s); ok {
				compact++
			}
			if numbers++; p.unit == 0 {
				p.unit = unixUnit(n)
			}
			unlikely += count(isUnlikelyUnixTime(s, n))
		}
		d, ok := p.parseDate(s)
		if !ok || p.orderIsSet || !d.dependsOnOrder() || d.validOrders(anyOrder) == 0 {
			continue
		}
		switch valid := d.validOrders(p.orders); {
		case valid == 0:
			return needsFlag(p.orders.choice(), "line %d: date %q has the order %s, but the date in line %d has the order %s: correct the file, or specify --date-order to skip the other dates",
				r.line, s, d.validOrders(anyOrder), decidedAt, p.orders)
		case valid != p.orders:
			p.orders, decidedAt = valid, r.line
		}
	}
	switch {
	case numbers == 0 || p.unitFromFlag || p.compactDates():
		return nil
	case 2*compact >= numbers: // Some of the dates may be invalid.
		return needsFlag(yearFirst.choice(), "line %d: time %.60q is ambiguous: specify --date-order ymd if it is a date without separators, or --precision s or ms if it is a Unix time",
			rows[0].line, cell(rows[0].cells))
	case 2*unlikely > numbers && p.unit != 0:
		advice := "--time-format if it is a date without separators, such as %y%m%d%H%M%S"
		if p.unit == time.Nanosecond {
			advice = "--precision filetime if it is a Windows file time"
		}
		precision := strings.NewReplacer("1", "", "µ", "u").Replace(p.unit.String())
		return needsFlag(choice{"precision", precision}, "line %d: time %.60q is ambiguous: specify --precision %s if it is in %s, or %s",
			rows[0].line, cell(rows[0].cells), precision, unitName(p.unit), advice)
	}
	return nil
}

// isUnlikelyUnixTime reports whether a number is more likely a time in another notation. s is the cell.
func isUnlikelyUnixTime(s string, n float64) bool {
	_, twoDigitYear := parseCompactDate("20" + s)
	return n >= 1e17 && n < 1e18 || // nanoseconds before 2001: Windows file times and .NET ticks
		n >= 2.2e9 && n < 1e10 || // seconds after 2039: the epochs of NTP, LabVIEW and classic Mac OS, or yymmddhhmm
		twoDigitYear && len(s) == 12 && n < 4e11 // milliseconds before 1982
}

// parseDate parses a date. A numeric date with dots does not start with the month, unless the flag
// specifies that.
func (p *timeParser) parseDate(s string) (date, bool) {
	d, ok := parseDate(s)
	if d.dotted && d.dependsOnOrder() && !p.orderIsSet {
		d.orders &^= monthFirst
	}
	return d, ok
}

// dependsOnOrder reports whether the notation of a date leaves the order open.
func (d *date) dependsOnOrder() bool { return d.orders&(d.orders-1) != 0 }

func (p *timeParser) compactDates() bool {
	return p.orderIsSet && p.orders == yearFirst && !p.unitFromFlag
}

func (p *timeParser) parse(s string) (instant, error) {
	if p.format != "" {
		wall, c, ok := p.format.parse(s)
		if !ok {
			return instant{}, fmt.Errorf("%.60q is not a valid time in the format %q; --time-format sets the format", s, p.format)
		}
		return p.resolve(s, wall, c)
	}
	if d, ok := p.parseDate(s); ok {
		if name := d.clock.abbreviation; name != "" {
			return instant{}, fmt.Errorf("time %q has the time zone abbreviation %s, and abbreviations are ambiguous: "+
				"replace it with an offset such as +02:00, or remove it and specify --timezone", s, name)
		}
		wall, err := p.wall(s, &d)
		if err != nil {
			return instant{}, err
		}
		return p.resolve(s, wall, d.clock)
	}
	if p.compactDates() {
		if wall, ok := parseCompactDate(s); ok {
			return p.local(s, wall)
		}
	} else if n, ok := anyNumber(s); ok {
		return p.number(s, n)
	}
	return instant{}, fmt.Errorf("%.60q is not a time: expected a date such as 2026-04-03 10:00:00, or a Unix time; --time-format sets another notation, and --time-column another column", s)
}

// resolve converts a wall clock time to an instant, with the offset of c if it has one.
func (p *timeParser) resolve(s string, wall int64, c clock) (instant, error) {
	if c.hasOffset {
		return instant{wall - c.offset, wall - c.offset}, nil
	}
	return p.local(s, wall)
}

// wall returns the wall clock time of a date, which must be the same in all orders that are possible.
func (p *timeParser) wall(s string, d *date) (wall int64, err error) {
	orders := d.orders
	if d.dependsOnOrder() {
		orders, p.sawUnordered = d.orders&p.orders, true
	}
	found := false
	for order := dayFirst; order <= yearFirst; order <<= 1 {
		if orders&order == 0 {
			continue
		}
		if t, ok := d.wall(order); ok && found && t != wall {
			return 0, needsFlag(d.validOrders(orders).choice(), "date %q is ambiguous: specify --date-order %s", s, d.validOrders(orders))
		} else if ok {
			wall, found = t, true
		}
	}
	if !found {
		return 0, fmt.Errorf("date %q does not exist in the order %s; --date-order sets the order", s, cmp.Or(orders, p.orders))
	}
	return wall, nil
}

// local converts a wall clock time to an instant.
func (p *timeParser) local(s string, wall int64) (instant, error) {
	if p.sawLocal = true; p.zone == nil {
		return instant{}, needsFlag(choice{"timezone", "UTC"}, "time %q has no time zone: specify it with --timezone, such as UTC, Europe/Berlin or local", s)
	}
	t, ok := p.zone.instant(wall)
	switch {
	case !ok:
		offset := time.UnixMilli(wall - day).In(p.zone.loc).Format("-07:00")
		return t, needsFlag(choice{"timezone", offset}, "time %q does not exist in %s, because clocks were set forward: if the file does not observe daylight saving time, "+
			"specify a fixed offset such as --timezone %s", s, p.zone.loc, offset)
	case p.repeatedHour == "earlier":
		t.later = t.earlier
	case p.repeatedHour == "later":
		t.earlier = t.later
	}
	return t, nil
}

// number converts a Unix time or a serial date. s is the cell and n is its value.
func (p *timeParser) number(s string, n float64) (instant, error) {
	if p.unit == serialDays {
		if n < 61 || n > 1e6 { // Spreadsheets disagree about dates before March 1900.
			return instant{}, fmt.Errorf("%.60q is not a valid serial date", s)
		}
		return p.local(s, int64(math.Round((n-serialUnixEpoch)*day)))
	}
	if mantissa, _, ok := strings.Cut(strings.ToLower(s), "e"); ok && len(mantissa) < len("1.700000000") {
		return instant{}, fmt.Errorf("time %.60q may have been rounded by a spreadsheet: format the column as a number without an exponent, and save the file again", s)
	}
	switch unit := unixUnit(n); {
	case p.unitFromFlag:
	case p.unit == 0 || unit == 0 && n < 1e6:
		likely := choice{"precision", "s"}
		if n > serialUnixEpoch && n < 3*serialUnixEpoch {
			likely.value = "serial"
		}
		return instant{}, needsFlag(likely, "cannot detect the unit of time %.60q: specify --precision s, ms, us or ns for a Unix time, or serial for a spreadsheet's day number", s)
	case unit != p.unit:
		return instant{}, needsFlag(choice{}, "time %.60q is not in %s like the first one: correct it, or specify --precision", s, unitName(p.unit))
	}
	ms := n * float64(p.unit) / float64(time.Millisecond)
	epoch := int64(count(p.unit == fileTime)) * fileTimeUnixEpoch
	if math.Abs(ms) > maxTimestamp {
		return instant{}, fmt.Errorf("time %.60q is out of range for %s: check --precision", s, unitName(p.unit))
	}
	t := int64(math.Round(ms))
	if p.unit < time.Millisecond { // Truncate as in line protocol. A float is too imprecise for that.
		if exact, err := strconv.ParseInt(s, 10, 64); err == nil {
			t = exact / int64(time.Millisecond/p.unit)
		}
	}
	return instant{t - epoch, t - epoch}, nil
}

func unitName(unit time.Duration) string {
	return map[time.Duration]string{
		time.Nanosecond: "Unix nanoseconds", time.Microsecond: "Unix microseconds", time.Millisecond: "Unix milliseconds",
		time.Second: "Unix seconds", time.Minute: "Unix minutes", time.Hour: "Unix hours", serialDays: "serial dates", fileTime: "Windows file times",
	}[unit]
}

func (p *timeParser) describe() string {
	text := "dates"
	if p.unit != 0 && !p.compactDates() {
		text = unitName(p.unit)
	}
	if p.format != "" {
		text += fmt.Sprintf(" in the format %q", p.format)
	}
	if p.sawUnordered {
		text += " in the order " + p.orders.String()
	}
	if p.sawLocal && p.zone != nil {
		text += ", time zone " + p.zone.loc.String()
	}
	return text
}
