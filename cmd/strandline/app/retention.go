package app

import (
	"context"

	"github.com/strandline-db/strandline/shard/model"
)

// setRetentionRules passes the configured rules to the storage.
func (s *services) setRetentionRules(rules []model.RetentionRule) {
	if err := s.store.db.SetRetentionRules(context.Background(), rules); err != nil {
		s.env.log.Error("failed to apply retention-rules; the previous rules stay in effect", "err", err)
	}
}
