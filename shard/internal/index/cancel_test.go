package index

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model"
)

// TestCancelable checks that a scan stops matching at the value where its context is canceled.
func TestCancelable(t *testing.T) {
	m := NewMem()
	for i := range uint32(100) {
		m.Add(i, string(model.AppendKey(nil, labels.FromStrings("a", fmt.Sprint(i)))))
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	matched := 0
	err := Cancelable(ctx, m).Values("a", "", func(string) bool {
		if matched++; matched == 10 {
			cancel()
		}
		return true
	}, func(string, []uint32) error { return nil })
	if matched != 10 || !errors.Is(err, context.Canceled) {
		t.Errorf("matched %d values, want 10; got error %v", matched, err)
	}
}
