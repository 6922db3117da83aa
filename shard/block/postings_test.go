package block

import (
	"encoding/binary"
	"testing"

	"github.com/strandline-db/strandline/wal/varint"
)

// TestPostingsDoNotWrap: a distance that wraps round must not make a list that
// is out of order, which matchers would answer wrongly from.
func TestPostingsDoNotWrap(t *testing.T) {
	c := cursor{varint.Reader{B: binary.AppendUvarint([]byte{2, 5}, 1<<64-3)}}
	if ids := c.appendIDs(nil, 9); !c.Bad || ids != nil {
		t.Fatalf("malformed postings decode to %v", ids)
	}
}
