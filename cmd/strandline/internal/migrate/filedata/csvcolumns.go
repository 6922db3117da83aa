package filedata

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/strandline-db/strandline/server/textfile"
)

const metricName = "__name__"

// role is the meaning of a column.
type role string

const (
	roleTime    role = "time"
	roleClock   role = "time of day"
	roleMetric  role = "metric name"
	roleLabel   role = "label"
	roleValue   role = "value"
	roleIgnored role = "ignored"
	roleEmpty   role = "empty"
)

// kind is the type of a cell.
type kind int

const (
	kindNone kind = iota // empty, a missing value or a spreadsheet error
	kindNumber
	kindCode // digits with a leading zero
	kindDate
	kindClock
	kindQuantity // a number with a unit
	kindBoolean
	kindText
	kindCount
)

var (
	spreadsheetError = regexp.MustCompile(`^#[A-Z/0]+[!?]$|^#+$|^Err:\d+$`)
	identifierName   = regexp.MustCompile(`(?i)(^|[ _-])id$`)
)

func kindOf(s string) kind {
	if s == "" {
		return kindNone
	}
	if len(s) > 1 && s[0] == '0' && allDigits(s) {
		return kindCode
	}
	if isNumber(s) {
		return kindNumber
	}
	if _, ok := parseDate(s); ok {
		return kindDate
	}
	if _, ok := parseClock(s); ok {
		return kindClock
	}
	switch _, _, isQuantity := splitUnit(s); {
	case isMissing(s) || spreadsheetError.MatchString(s):
		return kindNone
	case strings.EqualFold(s, "true") || strings.EqualFold(s, "false"):
		return kindBoolean
	case isQuantity:
		return kindQuantity
	}
	return kindText
}

func isNumber(s string) bool {
	_, number := anyNumber(s)
	_, special := specialValue(s)
	return number || special || isHistogram(s)
}

// column is a column of the table, with statistics of its cells at the start of the file.
type column struct {
	index    int
	name     string
	role     role
	detected bool // the role is not from a flag
	byNumber bool // the name is not unique, or cannot be written in a flag

	counts       [kindCount]int
	first        [kindCount]row // the first cell of each kind
	filled       int
	unixTimes    int
	longNumbers  int  // see isLongNumber
	measurements int  // cells that are or contain a number that could be measured
	hasFraction  bool // a number is not only digits
	hasClock     bool // a date has a time of day
	addresses    int  // IPv4 addresses, some of which are also numbers with thousands separators
	unknown      row  // the first cell such as "unknown", which is a missing value or a label
	suffixes     suffixStats

	units map[string]string // by the cell of the metric column; nil unless the column is a value with units
}

// String returns the name, or else the number, for use in a flag.
func (c *column) String() string {
	if c.byNumber {
		return strconv.Itoa(c.index + 1)
	}
	return strconv.Quote(c.name)
}

// isFlagValue reports whether a text can be an element of a list flag, in double quotes in a shell.
func isFlagValue(s string) bool {
	return s != "" && len(s) <= 60 && s == strings.TrimSpace(s) && !strings.ContainsAny(s, ",$`!") && strconv.Quote(s) == `"`+s+`"`
}

// missingValueAdvice proposes the first cell of a kind as a marker. The result is empty or ends in a comma and a space.
func (c *column) missingValueAdvice(k kind) string {
	if cell := c.first[k].cells[0]; isFlagValue(cell) {
		return fmt.Sprintf("--missing-values %q if that marks a missing value, ", cell)
	}
	return ""
}

func (c *column) mostly(k kind) bool { return c.counts[k] > 0 && 2*c.counts[k] >= c.filled }

type columns []*column

func (cs columns) where(keep func(*column) bool) columns {
	return slices.DeleteFunc(slices.Clone(cs), func(c *column) bool { return !keep(c) })
}

func (cs columns) withRole(r role) columns {
	return cs.where(func(c *column) bool { return c.role == r })
}

// named returns the columns without a role that have the name, in any letter case.
func (cs columns) named(name string) columns {
	return cs.where(func(c *column) bool { return c.role == "" && strings.EqualFold(c.name, name) })
}

// measure computes the statistics of the columns. Cells that have the format are dates, unless they are in a
// column that cannot be the time column anymore.
func (cs columns) measure(rows []row, missing markers, format timeFormat) {
	hasTime := len(cs.withRole(roleTime)) > 0
	for _, c := range cs {
		*c = column{index: c.index, name: c.name, role: c.role, detected: c.detected, byNumber: c.byNumber}
	}

	known := map[string]cellTraits{}
	for _, r := range rows {
		for i, cell := range r.cells[:min(len(r.cells), len(cs))] {
			// Labels and times are repeated in many rows, and regular expressions make them slow to classify.
			x, isKnown := known[cell]
			if !isKnown {
				x = traitsOf(cell, kindOf(cell))
				if x.kind != kindNumber {
					known[cell] = x
				}
			}

			c := cs[i]
			if ok, whole := format.matches(cell); ok && (!hasTime || c.role == roleTime) {
				x = traitsOf(cell, kindDate)
				x.hasClock = whole
			}
			if isUnknown(cell) && c.unknown.line == 0 {
				c.unknown = row{r.line, r.cells[i : i+1]}
			}
			if x.kind != kindNone && !missing.match(cell, 0) {
				c.add(row{r.line, r.cells[i : i+1]}, x)
			}
		}
	}
}

// cellTraits are the properties of a cell that the statistics of a column count.
type cellTraits struct {
	kind                                       kind
	isUnixTime, hasFraction, hasClock          bool
	isLongNumber, isMeasurement, isIPv4Address bool
}

func traitsOf(cell string, k kind) cellTraits {
	x := cellTraits{kind: k, isLongNumber: isLongNumber(cell)}
	switch k {
	case kindNumber:
		x.isUnixTime = isTimestamp(cell)
		x.hasFraction = !allDigits(cell)
		x.isMeasurement = true
	case kindCode, kindQuantity:
		x.isMeasurement = true
	case kindDate:
		x.hasClock = strings.Contains(cell, ":")
	case kindText:
		x.isMeasurement = len(cell) <= 64 && measurement.MatchString(cell)
	}

	if strings.Count(cell, ".") == 3 {
		_, err := netip.ParseAddr(cell)
		x.isIPv4Address = err == nil
	}
	return x
}

// add counts a row with only one cell, which is not missing.
func (c *column) add(cell row, x cellTraits) {
	if c.counts[x.kind] == 0 {
		c.first[x.kind] = cell
	}
	c.counts[x.kind]++
	c.filled++

	c.unixTimes += count(x.isUnixTime)
	c.longNumbers += count(x.isLongNumber)
	c.measurements += count(x.isMeasurement)
	c.addresses += count(x.isIPv4Address)
	c.hasFraction = c.hasFraction || x.hasFraction
	c.hasClock = c.hasClock || x.hasClock
	c.suffixes.add(x.kind, cell.cells[0])
}

func (cs columns) isExport() bool {
	return slices.ContainsFunc(cs, func(c *column) bool { return c.name == metricName })
}

// findColumns assigns a role to each column. It also returns the rows that have a time.
func findColumns(l *layout, o *Options, format timeFormat) (columns, []row, error) {
	cs := make(columns, len(l.header.cells))
	uses := map[string]int{}
	for i, cell := range l.header.cells {
		cs[i] = &column{index: i, name: textfile.CellText(cell), detected: true}
		uses[cs[i].name]++
	}
	for _, c := range cs {
		c.byNumber = uses[c.name] > 1 || !isFlagValue(c.name)
	}
	if err := cs.applyFlags(o); err != nil {
		return nil, nil, err
	}
	cs.measure(l.rows, o.MissingValues, format)
	if err := cs.findTime(format); err != nil {
		return nil, nil, fmt.Errorf("line %d: %w", l.header.line, err)
	}
	at := cs.withRole(roleTime)[0].index
	rows := slices.DeleteFunc(slices.Clone(l.rows), func(r row) bool {
		k := kindOf(cellAt(r.cells, at))
		hasFormat, _ := format.matches(cellAt(r.cells, at))
		return !hasFormat && k != kindDate && k != kindNumber && k != kindCode || len(r.cells) > len(cs)
	})
	if t := cs[at]; len(rows) == 0 && t.counts[kindText] > 0 && format == "" {
		return nil, nil, fmt.Errorf("line %d: %.60q in column %s is not a time in a known notation: specify --time-format, such as \"%%d.%%m.%%Y %%H:%%M\", or --time-column",
			t.first[kindText].line, t.first[kindText].cells[0], t)
	}
	if t := cs[at]; len(rows) == 0 && t.filled > 0 && format != "" {
		return nil, nil, fmt.Errorf("line %d: no cell of column %s has the format %q: check --time-format and --time-column", l.header.line, t, format)
	}

	// Units, totals and repeated headers must not count, and a format applies only to the time column.
	if len(rows) < len(l.rows) || format != "" {
		cs.measure(rows, o.MissingValues, format)
	}
	if err := cs.findRoles(o); err != nil {
		return nil, nil, err
	}
	if len(cs.withRole(roleValue)) == 0 {
		return nil, nil, fmt.Errorf("line %d: %w", l.header.line, cs.noValuesError())
	}
	for _, c := range cs.withRole(roleValue) {
		if c.hasUnits() {
			c.units = map[string]string{}
		}
	}
	return cs, rows, nil
}

func (cs columns) noValuesError() error {
	for _, c := range slices.Backward(cs.withRole(roleLabel)) {
		if c.detected && c.filled > 0 && c.counts[kindNumber]+c.counts[kindCode] == c.filled {
			return needsFlag(c.as("value-columns"), "no column was detected as a value: specify --value-columns %s if it is a measurement", c)
		}
	}
	return errors.New("no column holds numbers: specify --value-columns, or check --delimiter")
}

func (cs columns) applyFlags(o *Options) error {
	if len(o.TimeColumns) > 2 {
		return errors.New("--time-column: expected one column, or a date column and a time of day column")
	}
	var metric []string
	if o.MetricColumn != "" {
		metric = []string{o.MetricColumn}
	}
	n := min(1, len(o.TimeColumns))
	for _, f := range []struct {
		flag  string
		role  role
		names []string
	}{
		{"time-column", roleTime, o.TimeColumns[:n]}, {"time-column", roleClock, o.TimeColumns[n:]}, {"metric-column", roleMetric, metric},
		{"label-columns", roleLabel, o.LabelColumns}, {"value-columns", roleValue, o.ValueColumns}, {"ignore-columns", roleIgnored, o.IgnoreColumns},
	} {
		for _, name := range f.names {
			c, err := cs.lookup(strings.TrimSpace(name))
			if err != nil {
				return fmt.Errorf("--%s: %w", f.flag, err)
			}
			if c.role != "" && c.role != f.role {
				return fmt.Errorf("--%s: column %s is already specified as %s", f.flag, c, c.role)
			}
			c.role, c.detected = f.role, false
		}
	}
	return nil
}

// lookup finds a column by its exact name, by its name in any letter case, or by its number.
func (cs columns) lookup(name string) (*column, error) {
	found := cs.where(func(c *column) bool { return c.name == name })
	if len(found) == 0 {
		found = cs.where(func(c *column) bool { return strings.EqualFold(c.name, name) })
	}
	if n, err := strconv.Atoi(name); len(found) == 0 && err == nil && n >= 1 && n <= len(cs) {
		return cs[n-1], nil
	}
	switch len(found) {
	case 0:
		return nil, fmt.Errorf("the header has no column %q; its columns are %.500s", name, fmt.Sprint(cs))
	case 1:
		return found[0], nil
	}
	return nil, fmt.Errorf("columns %d and %d are both named %q: specify the number", found[0].index+1, found[1].index+1, name)
}

// findTime selects the time column, and the column with the time of day if that is separate.
func (cs columns) findTime(format timeFormat) error {
	isUnix := func(c *column) bool { return c.unixTimes > 0 && 2*c.unixTimes >= c.filled }
	isExport := len(cs.named(metricName)) > 0 // Its labels can have any name.
	for _, fits := range []func(*column) bool{
		func(c *column) bool { return isExport && c.index == 0 && c.name == "time" },
		func(c *column) bool { return isTimeName(c.name) && (c.mostly(kindDate) || isUnix(c)) },
		func(c *column) bool { return c.mostly(kindDate) },
		func(c *column) bool { return isTimeName(c.name) },
		func(c *column) bool { return c.index == 0 && isUnix(c) },
	} {
		if len(cs.withRole(roleTime)) > 0 {
			break
		}
		switch found := cs.where(func(c *column) bool { return c.role == "" && fits(c) }); {
		case len(found) == 1:
			found[0].role = roleTime
		case len(found) > 1 && found[0].filled+found[1].filled == 0:
			return errors.New("the table has no rows with a time")
		case len(found) > 1 && !found[0].mostly(kindDate) && !isUnix(found[0]):
			return fmt.Errorf("neither column %s nor column %s has times in a known notation: specify --time-format, and --time-column %[1]s,%[2]s "+
				"if they are the date and the time of day", found[0], found[1])
		case len(found) > 1:
			return needsFlag(found[0].as("time-column"), "both column %s and column %s could hold the time: specify --time-column %[1]s or --time-column %[2]s", found[0], found[1])
		}
	}
	found := cs.withRole(roleTime)
	if len(found) == 0 {
		return errors.New("no column holds dates or Unix times: specify --time-column, and --time-format for another notation")
	}
	t := found[0]
	clocks := cs.where(func(c *column) bool { return c.role == "" && c.filled > 0 && !c.mostly(kindDate) && isTimeName(c.name) })
	if !t.mostly(kindDate) || t.hasClock || len(clocks) != 1 || len(cs.withRole(roleClock)) > 0 {
		return nil
	}
	if c := clocks[0]; format == "" && !c.mostly(kindClock) {
		return needsFlag(c.as("ignore-columns"), "column %s could be a time of day in an unknown notation: specify --time-format for the date, a space and the time, "+
			"such as \"%%d.%%m.%%Y %%H%%M%%S\", or else --value-columns %[1]s, --label-columns %[1]s or --ignore-columns %[1]s", c)
	}
	clocks[0].role = roleClock
	return nil
}

// findRoles assigns the remaining roles. A table is long if it has a column named value, and otherwise wide.
func (cs columns) findRoles(o *Options) error {
	isExport := len(cs.named(metricName)) > 0
	var value *column
	if found := cs.named("value"); len(found) > 0 {
		value = found[len(found)-1] // An export can also have a label with that name.
		value.role = roleValue
	}
	names := []string{metricName, "metric", "metric_name", "metric name"}
	if value != nil {
		names = append(names, "series", "measurement", "name")
	}
	for _, name := range names {
		found := cs.named(name).where(func(c *column) bool {
			return c.name == metricName || !isExport && o.Metric == "" && !c.mostly(kindNumber)
		})
		if len(found) > 0 && len(cs.withRole(roleMetric)) == 0 {
			found[0].role = roleMetric
		}
	}
	hasMetric := len(cs.withRole(roleMetric)) > 0
	var errs []error
	for _, c := range cs.withRole("") {
		switch {
		case c.name == "" && c.filled == 0:
			c.role = roleEmpty
		case c.name == "":
			errs = append(errs, c.noNameError())
		case value != nil && (isExport || c.filled == 0 || hasMetric && c.index < value.index && !c.hasFraction && c.counts[kindDate]+c.counts[kindClock] == 0):
			c.role = roleLabel
		default:
			errs = append(errs, c.roleFromCells(value != nil))
		}
	}
	return errors.Join(errs...)
}

func (c *column) noNameError() error {
	return needsFlag(c.as("ignore-columns"), "column %s has data but no name: name it in the header, or specify --ignore-columns %[1]s", c)
}

// roleFromCells makes a column of numbers a value and a column of text a label, and fails for any other.
func (c *column) roleFromCells(isLong bool) error {
	likely := c.as("ignore-columns")
	ambiguous := func(example row, why, advice string) error {
		return needsFlag(likely, "line %d: column %s contains %.60q, %s: specify %s", example.line, c, example.cells[0], why,
			cmp.Or(advice, fmt.Sprintf("--label-columns %s, --value-columns %[1]s or --ignore-columns %[1]s", c)))
	}
	labelOrIgnore := fmt.Sprintf("--ignore-columns %s or --label-columns %[1]s", c)
	switch numbers := c.counts[kindNumber] + c.counts[kindCode]; {
	case identifierName.MatchString(c.name), c.counts[kindCode] > 0 && !c.hasFraction, c.longNumbers > 0 && c.identifiesDevice():
		c.role = roleLabel
	case c.addresses > 0 && c.addresses >= numbers && (numbers < c.filled || deviceName.MatchString(c.name)) && c.addresses+c.counts[kindText] >= c.filled:
		c.role = roleLabel
	case c.addresses > 0 && c.addresses == c.filled:
		likely = c.as("label-columns")
		return ambiguous(c.first[kindNumber], "which could be an IP address or a number", "")
	case c.filled == 0 && c.unknown.line > 0:
		return ambiguous(c.unknown, "which could be a label or a missing value", "")
	case c.mostly(kindDate):
		return ambiguous(c.first[kindDate], "but it is not the time column", labelOrIgnore)
	case c.mostly(kindClock):
		return ambiguous(c.first[kindClock], "which could be a time of day (see --time-column) or a duration", labelOrIgnore)
	case c.mostly(kindBoolean):
		return ambiguous(c.first[kindBoolean], "which could be a label or a value", "")
	case c.hasUnits() && c.suffixes.mixedUnits:
		return ambiguous(c.first[kindQuantity], "but also other units", labelOrIgnore+", or "+convertUnits)
	case c.hasUnits():
		likely = c.as("value-columns")
		return ambiguous(c.first[kindQuantity], "which could be a value with a unit or a label",
			fmt.Sprintf("--value-columns %s to store the numbers without their units, or --label-columns %[1]s", c))
	case numbers > 0 && numbers < c.filled:
		k := kindText
		for c.counts[k] == 0 {
			k--
		}
		likely = c.as("label-columns")
		if !c.identifiesDevice() && isFlagValue(c.first[k].cells[0]) {
			likely = choice{"missing-values", c.first[k].cells[0]}
		}
		return ambiguous(c.first[k], "but also numbers", c.missingValueAdvice(k)+labelOrIgnore)
	case numbers > 0 && isLong:
		if !c.hasFraction {
			likely = c.as("label-columns")
		}
		return ambiguous(c.first[kindNumber], "but another column is named value", "")
	case numbers == c.filled:
		c.role = roleValue
	default:
		c.role = roleLabel
	}
	return nil
}

// findDecimal returns the decimal separator that the value columns imply, or 0 if they imply none.
func (cs columns) findDecimal(rows []row, p *valueParser) (decimal byte, err error) {
	var example, firstCell string
	var onlyDots error // set while the only sign of a decimal comma is a number such as 1.234.567
	repeats := 0       // of firstCell, which is then more likely a version or an address
	for _, r := range rows {
		for i, cell := range r.cells {
			if cs[i].role != roleValue || p.markers.match(cell, 0) {
				continue
			}
			cell, _ = p.cutUnit(cs[i], cell)
			switch implied := impliedDecimal(cell); {
			case implied == 0:
			case implied == decimal:
				if repeats += count(cell == firstCell); strings.Contains(cell, ",") {
					onlyDots = nil
				}
			case decimal == 0:
				decimal, example, firstCell = implied, fmt.Sprintf("%.60q in line %d", cell, r.line), cell
				if implied == ',' && !strings.Contains(cell, ",") {
					onlyDots = needsFlag(cs[i].as("label-columns"), "line %d: %.60q in column %s is ambiguous: specify --label-columns %[3]s, or --decimal comma if the dots separate thousands", r.line, cell, cs[i])
				}
			default:
				return 0, needsFlag(choice{"decimal", string(decimal)}, "line %d: %.60q in column %s implies a %s, but %s implies a %s: specify --decimal, or --label-columns if they are not both values",
					r.line, cell, cs[i], decimalName(implied), example, decimalName(decimal))
			}
		}
	}
	if !p.preferPoint && 10*repeats < len(rows) {
		return decimal, nil
	}
	return decimal, onlyDots
}
