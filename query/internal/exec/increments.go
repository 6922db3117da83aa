package exec

import (
	"github.com/strandline-db/strandline/query/internal/functions"
	"github.com/strandline-db/strandline/query/internal/increments"
	"github.com/strandline-db/strandline/shard/model"
)

// prepareIncrements makes the selector read increments instead of samples, if its function requires that.
func (s *selector) prepareIncrements() {
	if functions.Of(s.function).Has(functions.Increments) {
		s.sel.increments = increments.NewReader(s.ev.q.Reader, s.sel.req, s.when.first-s.width, s.width)
	}
}

// readInput fills r.cols with the input of the kernel.
func (s *selector) readInput(r *reading, src model.Series) error {
	if s.sel.increments != nil {
		return s.sel.increments.ReadWindows(src, &r.cols, r.windows)
	}
	return src.ReadWindows(&r.cols, &r.windows)
}
