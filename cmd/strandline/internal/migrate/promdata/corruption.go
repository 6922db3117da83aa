package promdata

import (
	"fmt"

	"github.com/strandline-db/strandline/cmd/strandline/internal/transfer"
)

// damage counts what can't be read.
type damage struct {
	places int
	first  error
}

func (d *damage) add(err error) {
	if d.places++; d.first == nil {
		d.first = err
	}
}

// err returns an error if anything is damaged.
func (d *damage) err(what string) error {
	if d.places == 0 {
		return nil
	}
	return fmt.Errorf("%w all of %s (corrupt sections skipped: %d); first error: %w", transfer.ErrDamaged, what, d.places, d.first)
}
