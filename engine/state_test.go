package engine

import (
	"context"
	"errors"
	"testing"

	"github.com/strandline-db/strandline/shard/model"
)

func TestChangeRecords(t *testing.T) {
	ctx := context.Background()
	f := newFixture(t, Options{})
	c := model.RecordChange{Guards: []model.Guard{{Key: "x"}}, Changes: []model.Change{{Key: "x", Value: []byte("1")}}}
	if err := f.DB.ChangeRecords(ctx, &c); err != nil {
		t.Fatal(err)
	}
	if err := f.DB.ChangeRecords(ctx, &c); !errors.Is(err, model.ErrConflict) {
		t.Fatalf("a guard that does not hold: %v", err)
	}
	c.Changes[0].Key = ""
	if err := f.DB.ChangeRecords(ctx, &c); !errors.Is(err, model.ErrBadRecord) {
		t.Fatalf("an empty key: %v", err)
	}
	f.close()
	f.open()
	if got := f.DB.Records("x"); len(got) != 1 || string(got[0].Value) != "1" || got[0].Rev != 2 { // after the retention policy
		t.Fatalf("after a restart: %+v", got)
	}
}
