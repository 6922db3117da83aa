package filedata

import (
	"cmp"
	"fmt"
	"math"
	"regexp"
	"slices"
)

var (
	// deviceName and rowNumberName match the names of columns whose whole numbers are often not measurements.
	deviceName = regexp.MustCompile(`(?i:^(index|idx|(.*[ _.-])?(sensor|meter|device|dev|channel|ch|probe|station|site|node|host|server|instance|ip|addr|address|` +
		`machine|inverter|unit|slot|rack|zone|room|serial|pid|gerät|zähler|kanal)([ _.-]?(id|no|nr|num|number|index|idx|#))?\.?)$)|\p{Ll}I[dD]$`)
	rowNumberName = regexp.MustCompile(`(?i)^(#|index|idx|(row|line|record|entry|sample|seq|sequence)?[ _.-]?(id|no|nr|num|number)?\.?)$|\p{Ll}(?-i:I[dD])$`)
	calendarName  = regexp.MustCompile(`(?i)^(second|minute|hour|day|weekday|month)s?$`)
)

// isDeviceName is stricter than deviceName: a prefix without a suffix, as in gas_meter, usually names a measurement.
func isDeviceName(s string) bool {
	m := deviceName.FindStringSubmatch(s)
	return m != nil && (m[2] == "" || m[4] != "")
}

// numbering finds value columns that number the devices or the rows instead of measuring something. It
// compares each row with the previous one that has the same labels; such a pair is a step.
type numbering struct {
	columns []numberStats // by value column
	// detailed enables the statistics whose memory grows with the input. It is set for the start of the file.
	detailed bool
}

// numberStats describes a value column as long as all of its values are whole numbers.
type numberStats struct {
	ruledOut       bool
	steps, changes [3]int // by direction of the time: backward, none, forward
	increments     int    // steps that add or subtract 1
	rows           int
	distinct       map[float64]bool
	// successors has the value that last followed a value. known counts the steps that had one, and
	// predicted those that changed to it.
	successors       map[groupValue]float64
	known, predicted int
}

type groupValue struct {
	group *rowGroup
	v     float64
}

// add records the value of column i in a row of the group.
func (n *numbering) add(group *rowGroup, i int, t int64, x sample) {
	s, last := &n.columns[i], &group.series[i]
	if s.ruledOut = s.ruledOut || x.h != nil || x.v != math.Trunc(x.v) && !math.IsNaN(x.v); s.ruledOut {
		return
	}
	if s.rows++; n.detailed {
		if s.distinct == nil {
			s.distinct, s.successors = map[float64]bool{}, map[groupValue]float64{}
		}
		s.distinct[x.v] = true
	}
	if last.seen {
		direction := 1 + cmp.Compare(t, last.t)
		s.steps[direction]++
		s.changes[direction] += count(x.v != last.v)
		s.increments += count(math.Abs(x.v-last.v) == 1)
		if from := (groupValue{group, last.v}); n.detailed {
			successor, known := s.successors[from]
			s.known, s.predicted = s.known+count(known), s.predicted+count(known && x.v == successor && x.v != last.v)
			s.successors[from] = x.v
		}
	}
	last.seen, last.t, last.v = true, t, x.v
}

func count(condition bool) int {
	if condition {
		return 1
	}
	return 0
}

func sum(n [3]int) int { return n[0] + n[1] + n[2] }

// cycles reports whether the values repeat in a fixed order, allowing for some missing rows.
func (s *numberStats) cycles() bool { return s.predicted >= 8 && 3*s.predicted >= 2*s.known }

// separatesBlocks reports whether the value changes where the time starts over, and hardly anywhere else.
func (s *numberStats) separatesBlocks() bool {
	back := 2 * count(s.steps[2] < s.steps[0]) // The file can be sorted in either direction.
	return s.changes[back] > 0 && s.steps[2-back] >= 2*s.steps[back] && 4*s.changes[back] >= 3*max(sum(s.changes), s.steps[back])
}

// check returns an error for the column that most likely is not a value. overwrites reports whether some
// rows have the same time and labels.
func (n *numbering) check(values columns, overwrites bool) error {
	var best error
	var bestRank []int
	allCycle := !slices.ContainsFunc(n.columns, func(s numberStats) bool { return s.ruledOut || !s.cycles() })
	for i, c := range values {
		s, why := &n.columns[i], ""
		consecutive := s.increments > 0 && 4*s.increments >= 3*sum(s.steps) && len(s.distinct) == s.rows
		named := n.detailed && isDeviceName(c.name) && (consecutive || 2*len(s.distinct) <= s.rows+1)
		switch {
		case s.ruledOut || s.rows == 0 || !c.detected || len(values) == 1:
			continue
		case (consecutive || s.rows >= 10) && len(s.distinct) == s.rows && !overwrites && rowNumberName.MatchString(c.name):
			return needsFlag(c.as("ignore-columns"), "column %s could be a row number, because it is different in every row: "+
				"specify --ignore-columns %[1]s, or --value-columns %[1]s to keep it", c)
		case s.separatesBlocks():
			why = "it changes where the time starts over"
		case s.cycles() && !allCycle && !calendarName.MatchString(c.name):
			why = "its values repeat in a fixed order"
		case named:
			why = "its name suggests that it identifies a device"
		case overwrites && sum(s.changes) > 0:
			why = "several rows have the same time and labels"
		default:
			continue
		}
		rank := []int{count(s.separatesBlocks() || s.cycles()), count(named), count(2*s.changes[1] > s.steps[1]), -len(s.distinct)}
		if slices.Compare(rank, bestRank) > 0 {
			best = needsFlag(c.as("label-columns"), "column %s could be a label, because %s: "+
				"specify --label-columns %[1]s, or --value-columns %[1]s if it is a measurement", c, why)
			bestRank = rank
		}
	}
	return best
}

// notes describes the columns that pass check, but could still number devices whose rows are in no fixed
// order. Such a column has few values, changes often, and is the first value or has a name like a device.
func (n *numbering) notes(values columns) (notes []string) {
	for i, c := range values {
		if s := &n.columns[i]; c.detected && len(values) > 1 && !s.ruledOut && (i == 0 || deviceName.MatchString(c.name)) &&
			len(s.distinct) > 1 && 4*len(s.distinct) <= s.rows && 3*sum(s.changes) >= sum(s.steps) {
			notes = append(notes, fmt.Sprintf("column %s is read as a value; if it numbers devices, their samples share one series: "+
				"specify --label-columns %[1]s, or --value-columns %[1]s if it is a measurement", c))
		}
	}
	return notes
}
