package shard

import (
	"fmt"

	"github.com/strandline-db/strandline/shard/internal/rollup"
	"github.com/strandline-db/strandline/shard/model"
)

// ExpandSummary returns the kept and the estimated samples of a downsampled interval, as a read with
// model.FillSpread does. late contains the other floats of that interval, in time order.
func ExpandSummary(s *model.Summary, late *model.Columns) (*model.Columns, error) {
	iv, ok := rollup.FromSummary(s)
	if !ok {
		return nil, fmt.Errorf("%w: invalid downsampled data", model.ErrBadSample)
	}
	var expanded model.Columns
	new(rollup.Spreader).Append(&expanded, &iv, late)
	return &expanded, nil
}
