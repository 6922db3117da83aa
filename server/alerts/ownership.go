package alerts

import (
	"context"
	"encoding/json"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/shard/model"
)

// UpdateOwners is rules.Catalog.UpdateOwners for the subscriptions. Each continues from its stored state.
func (s *Service) UpdateOwners(ctx context.Context, update func(*auth.Owner) *auth.Owner) error {
	change := &model.RecordChange{}
	size := 0
	for _, rec := range s.o.Store.Records(prefixOwned) {
		sub, err := decode(&rec)
		if err != nil || update(sub.Owner) == sub.Owner { // Service.assign logs the error.
			continue
		}
		sub.Owner = update(sub.Owner)
		value, err := json.Marshal(sub)
		if err != nil {
			return err
		}
		size += len(rec.Key) + len(value)
		if size > model.MaxRecordChange/2 { // The next call updates the rest.
			break
		}
		if len(value) <= model.MaxRecordValue {
			change.Guards = append(change.Guards, model.Guard{Key: rec.Key, Rev: rec.Rev})
			change.Changes = append(change.Changes, model.Change{Key: rec.Key, Value: value})
		}
	}
	if len(change.Changes) == 0 {
		return nil
	}
	return s.o.Store.ChangeRecords(ctx, change)
}
