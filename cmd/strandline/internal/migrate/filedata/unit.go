package filedata

import (
	"cmp"
	"regexp"
	"strings"
)

const (
	// maxUnits is the number of metrics in one column that can each have their own unit.
	maxUnits     = 10_000
	convertUnits = "convert the column to one unit (in Grafana, download the data without formatting)"
)

var (
	// quantity matches a number with a currency symbol before it or a unit after it. A negative amount
	// can also be in parentheses, or end in a minus sign.
	quantity = regexp.MustCompile(`^(\(?)([-+\x{2212}]?)(\p{Sc}?)\p{Zs}?(-?\d(?:[\d.,'\x{2019}\p{Zs}]*\d)?(?:[eE][-+]?\d+)?)(-?)\p{Zs}?` +
		`([\pL\p{Sc}%‰°℃℉][\pL%°²³]{0,11}(?:(?:[/·]\d{0,3}[\pL²³]{1,8}(?:\^?[23])?){1,2}|\(\pL\))?|m[23](?:/\pL+)?|(?:[%°]|deg\pL*|in|mm) \pL+)?(\)?)$`)
	// notUnit matches the suffixes of HTTP status classes and of ordinals.
	notUnit      = regexp.MustCompile(`^(xx|XX|st|nd|rd|th)$`)
	alphanumeric = regexp.MustCompile(`^\d+[a-zA-Z]+$`)
	// measurement matches the start of text that splitUnit cannot read, but that probably has a measured number:
	// <0.5, USD 12.50, 400 ppm CO2, 1.2K req/s or 1h 20m.
	measurement = regexp.MustCompile(`^(?:[<>~≈≤≥] ?\d|(?:[A-Z]{3} |[A-Z]{1,2}\p{Sc} ?)-?\d[\d.,]*[.,]\d\d$|` +
		`[-+]?\d[\d.,]*\p{Zs}\S|[-+]?\d+[.,]\d+[^\d.,:_-]|\d+[dhm] ?\d[\d.]*[hms](?:$| ))`)
)

// splitUnit splits a cell such as 12.5 °C or $5 into its number and its unit. ok is false for any other
// cell, including a plain number.
func splitUnit(s string) (number, unit string, ok bool) {
	if len(s) > 64 || !strings.ContainsAny(s, "0123456789") { // The regular expression is slow.
		return s, "", false
	}
	m := quantity.FindStringSubmatch(s)
	if m == nil || len(m[1]) != len(m[7]) || notUnit.MatchString(m[6]) {
		return s, "", false
	}
	number = cmp.Or(m[2], m[5], strings.Repeat("-", len(m[1]))) + m[4]
	if _, ok := anyNumber(number); !ok || number == s {
		return s, "", false
	}
	return number, m[3] + m[6], true
}

// suffixStats describes the units of a column.
type suffixStats struct {
	first                    string
	mixedUnits, mixedEndings bool // kW and W are different units with the same ending
	unmistakable             bool // a cell has a fraction, a space or a symbol
	bare                     bool // a number other than 0 has no unit
}

func (s *suffixStats) add(k kind, cell string) {
	if k == kindQuantity {
		_, unit, _ := splitUnit(cell)
		s.first, s.unmistakable = cmp.Or(s.first, unit), s.unmistakable || !alphanumeric.MatchString(cell)
		s.mixedUnits = s.mixedUnits || unit != s.first
		s.mixedEndings = s.mixedEndings || unit != "" && !strings.HasSuffix(s.first, unit[len(unit)-1:])
	} else if k == kindNumber && !s.bare {
		v, _ := anyNumber(cell)
		s.bare = v != 0
	}
	s.mixedUnits = s.mixedUnits || s.bare && s.first != ""
}

// hasUnits reports whether the column has numbers with units, rather than text such as 1A and 2B, or
// numbers and one typing error.
func (c *column) hasUnits() bool {
	n, s := c.counts[kindQuantity], &c.suffixes
	return n > count(s.bare && s.first != "") && (s.unmistakable || !s.mixedEndings) && 2*(n+c.counts[kindNumber]) >= c.filled
}

// cutUnit returns the number and the unit of a cell if the column has units, and otherwise the cell.
func (p valueParser) cutUnit(c *column, cell string) (number, unit string) {
	if c.units == nil || p.markers.match(cell, p.decimal) {
		return cell, ""
	}
	number, unit, _ = splitUnit(cell)
	return number, unit
}

// checkUnit returns an error unless the unit is that of the first value of the same metric. metricColumn can be nil.
func (c *column) checkUnit(unit string, metricColumn *column, cells []string) error {
	metric := ""
	if metricColumn != nil {
		metric = cellAt(cells, metricColumn.index)
	}
	first, ok := c.units[metric]
	if !ok && (len(c.units) >= maxUnits || len(metric) > 1024) {
		metric = ""
		first, ok = c.units[metric]
	}
	if !ok {
		c.units[strings.Clone(metric)] = strings.Clone(unit)
	} else if unit != first {
		return needsFlag(c.as("ignore-columns"), "the unit is %q, but earlier values have the unit %q: specify --ignore-columns %s, or %s", unit, first, c, convertUnits)
	}
	return nil
}
