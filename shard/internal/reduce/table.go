package reduce

import (
	"math"
	"slices"

	"github.com/strandline-db/strandline/shard/chunk"
	"github.com/strandline-db/strandline/shard/internal/rollup"
	"github.com/strandline-db/strandline/shard/model"
)

// AddTable adds the rows [from, to) of a table, which are the rollup of a chunk that starts at minT and
// for which Aligned is true. It returns false, and adds nothing, if the table is malformed or is not
// exact for the need.
func (r *Reducer) AddTable(t *rollup.Table, from, to int, minT int64, stats *chunk.Stats) bool {
	raw := t.RawBuckets(from, to)
	if !r.tableIsExact(t, from, to, raw, stats) {
		return false
	}

	r.pad()
	entries := len(r.dst.T)
	nextStart, nextEnd := r.nextStart, r.nextEnd
	s := tableScan{Reducer: r, table: t, times: t.Times(), values: t.Values(rollup.Last), counts: t.Ints(rollup.Count),
		ends: r.need == model.NeedEnds || r.need == model.NeedCounter}
	switch r.need {
	case model.NeedMin:
		s.extremes = t.Values(rollup.Min)
	case model.NeedMax:
		s.extremes = t.Values(rollup.Max)
	case model.NeedSum:
		s.excess = t.Ints(rollup.Excess)
		r.largest = max(r.largest, math.Abs(stats.Min), math.Abs(stats.Max))
	}
	s.addChunk(from, to, raw, minT, stats.First)

	if t.Err() != nil {
		r.dst.T = r.dst.T[:entries]
		r.dst.V = r.dst.V[:entries]
		r.dst.N = r.dst.N[:entries]
		r.nextStart, r.nextEnd = nextStart, nextEnd
		return false
	}
	r.dst.RolledUp += int64(stats.Count)
	return true
}

// tableIsExact reports whether the rows [from, to) and their raw buckets have what the need requires of their chunk.
func (r *Reducer) tableIsExact(t *rollup.Table, from, to int, raw []rollup.RawBucket, stats *chunk.Stats) bool {
	resets := 0
	for i := range raw {
		if raw[i].Omitted() {
			return false
		}
		resets += raw[i].Resets
	}

	switch r.need {
	case model.NeedCounter:
		return resets == stats.Resets
	case model.NeedSum:
		return !slices.Contains(t.Ints(rollup.HasSum)[from:to], 0)
	}
	return true
}

// tableScan turns the rows of one chunk into entries. Window ends fall between rows, but a window start
// can divide a row into a head and a tail.
type tableScan struct {
	*Reducer
	table    *rollup.Table
	times    []int64 // of the last sample of each row
	values   []float64
	counts   []int64
	extremes []float64 // for NeedMin and NeedMax
	excess   []int64   // for NeedSum
	ends     bool      // the first sample of each window is needed

	// The current cell.
	end       int64
	inside    bool
	count     int64   // samples that no entry represents yet
	aggregate float64 // their minimum, maximum or sum
}

// addChunk adds the rows [from, to), whose first sample is at minT and has the value first. The rows between two raw
// buckets are treated like a chunk of their own.
func (s *tableScan) addChunk(from, to int, raw []rollup.RawBucket, minT int64, first float64) {
	for i := range raw {
		if from < raw[i].Row {
			s.run(from, raw[i].Row, minT, first)
		}
		s.addRawBucket(&raw[i])

		from = raw[i].Row + 1
		if from == to {
			return
		}
		minT = rollup.Line(s.times[from], s.table.Grid) + s.table.Offsets(rollup.First)[from]
		if s.ends {
			first = s.table.Values(rollup.First)[from]
		}
	}
	s.run(from, to, minT, first)
}

func (s *tableScan) addRawBucket(b *rollup.RawBucket) {
	t, v := s.table.Samples(b)
	if s.need != model.NeedLast {
		t, v, _ = dropStale(t, v, nil)
	}

	for len(t) > 0 {
		end, inside := s.Cell(t[0])
		n := 1
		for n < len(t) && t[n] <= end {
			n++
		}
		if inside {
			s.addCell(t[:n], v[:n], int32(n), true)
		}
		t = t[n:]
		v = v[n:]
	}
}

// run adds rows that are not raw.
func (s *tableScan) run(from, to int, minT int64, first float64) {
	s.end, s.inside = s.Cell(minT)
	s.addFirst(minT, first)
	grid := s.table.Grid
	line := rollup.Line(minT, grid)
	for row := from; row < to; row++ {
		t := s.times[row]
		if t > line {
			if line += grid; t > line {
				line = rollup.Line(t, grid)
			}
		}
		started := false // a window starts just before this row
		if before := line - grid; s.end <= before && row > from {
			s.closeAt(row - 1)
			started = s.nextStart <= before
			s.end, s.inside = s.Cell(before + 1)
		}
		if s.end < t {
			s.divide(row, line, started, row == from)
			continue
		}
		if started && s.ends {
			s.addFirstOf(rollup.First, row, line)
		}
		s.add(s.counts[row], s.aggregateOf(row))
	}
	s.closeAt(to - 1)
}

// aggregateOf returns the minimum, maximum or sum of a row, if the need has one.
func (s *tableScan) aggregateOf(row int) float64 {
	switch {
	case s.extremes != nil:
		return s.extremes[row]
	case s.excess != nil:
		return float64(s.values[row]*float64(s.counts[row])) + float64(s.excess[row])
	}
	return 0
}

// add adds samples to the current cell.
func (s *tableScan) add(count int64, x float64) {
	if s.excess != nil {
		s.aggregate += x
	} else if s.extremes != nil && (s.count == 0 || s.exceeds(x, s.aggregate)) {
		s.aggregate = x
	}
	s.count += count
}

// exceeds reports whether x replaces an earlier minimum or maximum, as in Prometheus.
func (s *tableScan) exceeds(x, earlier float64) bool {
	if s.need == model.NeedMax {
		return x > earlier || math.IsNaN(earlier)
	}
	return x < earlier || math.IsNaN(earlier)
}

// addFirst emits the first sample of the current cell, if it is needed. It must still be passed to add.
func (s *tableScan) addFirst(t int64, v float64) {
	if s.ends && s.inside {
		s.emit(t, v, 1)
		s.count--
	}
}

func (s *tableScan) addFirstOf(role rollup.Role, row int, line int64) {
	if role == rollup.Last {
		s.addFirst(s.times[row], s.values[row])
	} else if s.ends && s.inside {
		s.addFirst(line+s.table.Offsets(role)[row], s.table.Values(role)[row])
	}
}

// closeAt ends the current cell with the last sample of a row.
func (s *tableScan) closeAt(row int) {
	if s.need == model.NeedLastTwo && s.inside && s.count > 1 {
		t, v := s.secondLast(row)
		s.emit(t, v, int32(s.count-1))
		s.count = 1
	}
	s.close(s.times[row], s.values[row])
}

// secondLast returns the sample before the last of a row, which must be in the same chunk.
func (s *tableScan) secondLast(row int) (int64, float64) {
	if s.counts[row] == 1 && row > 0 {
		return s.times[row-1], s.values[row-1]
	}
	return rollup.Line(s.times[row], s.table.Grid) + s.table.Offsets(rollup.Last + 1)[row], s.table.Values(rollup.Last + 1)[row]
}

// close emits one entry for the remaining samples of the current cell.
func (s *tableScan) close(t int64, v float64) {
	if s.inside && s.count > 0 {
		if s.extremes != nil || s.excess != nil {
			v = s.aggregate
		}
		s.emit(t, v, int32(s.count))
	}
	s.count, s.aggregate = 0, 0
}

// divide adds a row that contains the window start s.end. started means that another window starts
// just before the row, and first that the row is the first of its chunk.
func (s *tableScan) divide(row int, line int64, started, first bool) {
	role, count, x := s.tail(row, line-s.end)
	switch head := s.counts[row] - count; {
	case head > 0:
		if started {
			s.addFirstOf(rollup.First, row, line)
		}
		// Every window that contains the head also contains the tail. The head may therefore have
		// the extremes of the whole row, and its last sample matters only as the second last.
		whole := s.aggregateOf(row)
		if s.excess != nil {
			whole -= x
		}
		if s.add(head, whole); s.need == model.NeedLastTwo && count == 1 {
			s.close(s.secondLast(row))
		} else if s.ends && s.inside {
			s.close(s.end, s.table.Values(role)[row]) // a value that is no counter reset
		} else {
			s.close(s.end, 0)
		}
	case !first:
		s.closeAt(row - 1)
	}
	s.end, s.inside = s.Cell(s.end + 1)
	s.addFirstOf(role, row, line)
	s.add(count, x)
}

// tail returns the first sample, the number and the aggregate of a row's samples that are younger than
// age. The last sample must be.
func (s *tableScan) tail(row int, age int64) (first rollup.Role, count int64, x float64) {
	t := s.table
	if age == rollup.Recent {
		switch count = t.Ints(rollup.RecentCount)[row]; s.need {
		case model.NeedMin:
			x = t.Values(rollup.RecentMin)[row]
		case model.NeedMax:
			x = t.Values(rollup.RecentMax)[row]
		case model.NeedSum:
			x = float64(s.values[row]*float64(count)) + float64(t.Ints(rollup.RecentExcess)[row])
		}
		return rollup.RecentFirst, count, x
	}
	first, count, x = rollup.Last, 1, s.values[row]
	for ; count < min(int64(t.Depth), s.counts[row]) && t.Offsets(first + 1)[row] > -age; count++ {
		first++
		switch s.need {
		case model.NeedMin, model.NeedMax:
			if v := t.Values(first)[row]; s.exceeds(v, x) {
				x = v
			}
		case model.NeedSum:
			x += t.Values(first)[row]
		}
	}
	return first, count, x
}
