package filedata

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strings"
)

// fewRows is the number of rows below which a label that always changes can be one reading per device.
const fewRows = 10

// codeName matches the names of columns whose leading zeros are significant.
var codeName = regexp.MustCompile(`(?i)(^|[ _.-])(zip|plz|(zip|post)?code|no|nr|number)\.?$`)

// timedRow is a row from the start of the file.
type timedRow struct {
	row
	t      int64
	series int // numbers the combinations of the labels that have been passed to splitSeries
}

// timedRows returns the rows that have a valid time, in the order of the file.
func (t *table) timedRows() (rows []timedRow) {
	rows = make([]timedRow, 0, len(t.rows))

	var previous string // A long table repeats its times.
	var at instant
	var err error
	for i, r := range t.rows {
		if cell := t.timeCell(r.cells); i == 0 || cell != previous {
			previous = cell
			at, err = t.times.parse(cell)
		}
		if err == nil && len(r.cells) <= len(t.columns) {
			rows = append(rows, timedRow{row: r, t: at.earlier})
		}
	}
	return rows
}

type seriesCell struct {
	series int
	cell   string
}

// splitSeries gives rows with different cells in a column different series.
func splitSeries(rows []timedRow, c *column) {
	numbers := map[seriesCell]int{}
	for i, r := range rows {
		key := seriesCell{r.series, cellAt(r.cells, c.index)}
		if _, ok := numbers[key]; !ok {
			numbers[key] = len(numbers)
		}
		rows[i].series = numbers[key]
	}
}

// labelStats describes how a label changes over time, within each series of the labels before it.
type labelStats struct {
	// A cell occurs at a time. It is a step if the series has an earlier time, and a change if the cell did not
	// occur at the previous time.
	occurrences, steps, changes int
	times                       int // of all series
	cells                       int // distinct within each series
	runs                        int // of equal cells within each series, in the order of the file
	// known counts the changes from a cell that has changed before, and predicted those with the same result.
	known, predicted int
}

func measureLabel(rows []timedRow, c *column) (s labelStats) {
	previous := map[int]string{}
	for _, r := range rows {
		cell, ok := previous[r.series]
		previous[r.series] = cellAt(r.cells, c.index)
		s.runs += count(!ok || cell != previous[r.series])
	}
	rows = slices.Clone(rows)
	slices.SortStableFunc(rows, func(a, b timedRow) int { return cmp.Or(cmp.Compare(a.series, b.series), cmp.Compare(a.t, b.t)) })
	lastTime, successors := map[seriesCell]int{}, map[seriesCell]string{}
	var last seriesCell
	firstTime := 0 // of the series
	for i, r := range rows {
		if i == 0 || r.series != last.series {
			s.times++
			firstTime = s.times
		} else if r.t != rows[i-1].t {
			s.times++
		}
		key := seriesCell{r.series, cellAt(r.cells, c.index)}
		seen := lastTime[key]
		s.occurrences += count(seen != s.times)
		s.steps += count(seen != s.times && s.times > firstTime)
		if seen < s.times-1 && s.times > firstTime {
			successor, known := successors[last]
			s.changes++
			s.known += count(known)
			s.predicted += count(known && successor == key.cell)
			successors[last] = key.cell
		}
		lastTime[key] = s.times
		last = key
	}
	s.cells = len(lastTime)
	return s
}

// identifiesDevice reports whether the name of a column is like sensor or sensor_id. Just id is not, as in vmstat.
func (c *column) identifiesDevice() bool {
	return isDeviceName(c.name) || identifierName.MatchString(c.name) && !strings.EqualFold(c.name, "id")
}

// mayBeMeasured reports whether a label could also be a measurement.
func (c *column) mayBeMeasured() bool {
	return c.measurements > 0 && 10*c.measurements >= c.filled && !c.identifiesDevice()
}

// isUnstable reports whether a label changes like a measurement or a row number, rather than identifying series.
func (c *column) isUnstable(rows []timedRow) bool {
	s := measureLabel(rows, c)
	first, _ := anyNumber(cellAt(rows[0].cells, c.index))
	last, _ := anyNumber(cellAt(rows[len(rows)-1].cells, c.index))
	countsRows := math.Abs(last-first) == float64(len(rows)-1) && s.cells == len(rows)
	drifts := s.changes >= 2 && 4*s.occurrences <= 5*s.times // It changes, but does not distinguish rows with the same time.
	switch {
	case s.runs == s.cells && s.changes >= s.cells: // The file has one block of rows per device.
		return false
	case drifts && c.measurements > 0 && s.runs == s.cells && len(rows) >= fewRows: // No value returns, as with a meter reading.
		return true
	case c.identifiesDevice() && 2*s.cells <= s.occurrences:
		return false
	case c.mayBeMeasured() && drifts:
		return true
	case !c.mayBeMeasured() && s.predicted > 0 && 3*s.predicted >= 2*s.known && 4*s.known >= s.changes: // The devices take turns.
		return false
	}
	return 2*s.changes > s.steps && 2*s.runs > len(rows) && (len(rows) >= fewRows || countsRows)
}

// isPaddedReading reports whether only leading zeros suggest that a column is a label: it has no name of an
// identifier, and the series would have no two rows with the same time without it.
func (c *column) isPaddedReading(rows []timedRow) bool {
	if c.counts[kindCode] == 0 || c.counts[kindCode]+c.counts[kindNumber] < c.filled {
		return false
	}
	if c.identifiesDevice() || identifierName.MatchString(c.name) || codeName.MatchString(c.name) {
		return false
	}
	s := measureLabel(rows, c)
	return s.occurrences == s.times
}

func (c *column) paddedError() error {
	example := c.first[kindCode]
	return needsFlag(c.as("value-columns"), "line %d: column %s contains %.60q, which could be a measurement with leading zeros or a label: "+
		"specify --value-columns %[2]s or --label-columns %[2]s", example.line, c, example.cells[0])
}

// checkLabels returns an error for each detected label that could be a measurement or a row number. It also
// assigns the rows to the series of the other labels.
func (t *table) checkLabels(rows []timedRow) error {
	all := t.columns.where(func(c *column) bool { return c.role == roleMetric || c.role == roleLabel && c.filled > 0 })
	if len(rows) == 0 || len(rows)*len(all) > 10*HeadBytes { // Only a table with mostly empty cells is that large.
		return nil
	}
	trusted := func(c *column) bool { return c.role == roleMetric || !c.detected || t.isExport }
	// Each label is judged within the series of the more plausible ones.
	slices.SortStableFunc(all, func(a, b *column) int {
		return cmp.Or(count(trusted(b))-count(trusted(a)), count(a.mayBeMeasured())-count(b.mayBeMeasured()), count(b.identifiesDevice())-count(a.identifiesDevice()))
	})
	isWide := !slices.ContainsFunc(t.columns, func(c *column) bool { return strings.EqualFold(c.name, "value") })
	var errs []error
	for _, c := range all {
		switch {
		case !trusted(c) && c.isUnstable(rows):
			errs = append(errs, fmt.Errorf("line %d: %w", t.header.line, c.unstableError()))
		case !trusted(c) && isWide && c.isPaddedReading(rows):
			errs = append(errs, c.paddedError())
		default:
			splitSeries(rows, c)
		}
	}
	return errors.Join(errs...)
}

func (c *column) unstableError() error {
	advice := ""
	switch {
	case c.counts[kindNumber]+c.counts[kindCode] == c.filled:
		advice = fmt.Sprintf("--value-columns %s if it is a measurement, ", c)
	case c.counts[kindQuantity] > 0 && c.counts[kindText] > 0 && c.missingValueAdvice(kindText) != "":
		advice = fmt.Sprintf("--value-columns %s together with %s", c, c.missingValueAdvice(kindText))
	}
	return needsFlag(c.as("ignore-columns"), "column %s changes too often for a label, and each of its values would start a new series: "+
		"specify %s--ignore-columns %[1]s, or --label-columns %[1]s to keep it as a label", c, advice)
}
