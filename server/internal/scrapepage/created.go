package scrapepage

import (
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/server/internal/starttime"
)

// This file gives the samples of OpenMetrics the starts that their _created lines declare. Such a line usually follows its
// samples, which are then already in the Result, so the response needs no lookahead.

// metricPoint is the state of the current starttime.Point.
type metricPoint struct {
	starttime.Point
	start   int64 // as stored; 0 before the _created line
	pending int   // position in Result.samples of its first sample that precedes the _created line
}

// withRole gives a _created line a different ID than a sample with the same text, because its family can change its type.
func (id lineID) withRole(role starttime.Role) lineID {
	if role == starttime.Created {
		id.low = ^id.low
	}
	return id
}

// addKnownLine processes the line at a position. d may be nil.
func (s *scan) addKnownLine(position int, role starttime.Role, p point, d *details) error {
	p = s.withStart(role, s.page.lines.lines[position].metric, p)
	if role == starttime.Created {
		s.page.lines.visit(position)
		return nil
	}
	return s.addKnown(position, p, d)
}

// addNewLine processes a line that is not in the table. d may be nil.
func (s *scan) addNewLine(id lineID, role starttime.Role, exposed labels.Labels, p point, d *details) error {
	var hash uint64
	hash, s.key = starttime.MetricHash(s.key, exposed, s.metricType)
	metric := uint32(hash) // It is compared only with that of the previous line.

	p = s.withStart(role, metric, p)
	if role == starttime.Created {
		s.page.lines.add(id, metric, nil)
		return s.growLines(droppedLineBytes)
	}
	return s.addNew(id, metric, exposed, p, d)
}

// withStart adds a line to its metric point, and returns p with the start of that, if it is known.
func (s *scan) withStart(role starttime.Role, metric uint32, p point) point {
	current, samples := &s.point, s.result.samples
	if role == starttime.Unrelated {
		current.Point = starttime.Point{}
		return p
	}

	if current.Add(uint64(metric), p.time, p.hasTime) {
		current.start = 0
		current.pending = len(samples)
	}

	if role == starttime.Created {
		current.start = starttime.FromSeconds(p.value)
		for ; current.pending < len(samples); current.pending++ {
			samples[current.pending].start = current.start
		}
	}

	p.start = current.start
	return p
}
