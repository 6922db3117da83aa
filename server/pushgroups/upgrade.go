package pushgroups

import (
	"context"
	"slices"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/recordtable"
	"github.com/strandline-db/strandline/shard/model/topology"
)

// A node of release 0.8.0 stores a push without changing its group, so the group would repeat outdated values forever.
// A cluster therefore has groups only while all members support them. The version of an unreachable member is unknown, so the
// record of the progress also serves as the proof that all of them have been upgraded.

// deletesPerChange limits the size of one change of the records.
const deletesPerChange = 64

func (s *Service) hasProgress() bool { return progressTable.Get(s.o.Records, progressKey).Rev != 0 }

// keepsGroup reports whether a push changes its group, or is only stored once.
func (s *Service) keepsGroup(p *Push) bool {
	all, anyLacks := s.o.Node.PushGroupSupport()
	if all || anyLacks {
		return all
	}

	// A promoted standby has groups before it has any progress.
	return s.hasProgress() || len(s.o.Records.Records(prefixOf(p.grouping))) > 0
}

// recordSupport records that all members support groups, if that is the case. It reports whether the record exists or is not needed.
func (s *Service) recordSupport(ctx context.Context) (isRecorded bool, _ error) {
	if !topology.InCluster(s.o.Node) || s.hasProgress() {
		return true, nil
	}
	if all, _ := s.o.Node.PushGroupSupport(); !all {
		return false, nil
	}

	ctx, cancel := context.WithTimeout(ctx, stageTimeout)
	defer cancel()
	_, err := progressTable.Update(ctx, s.o.Records, progressKey, func(row *recordtable.Row[progress]) (bool, error) { return row.Rev == 0, nil })
	return err == nil, err
}

// deleteAll deletes the groups and the progress after the rollback of a member. Otherwise, the next upgrade would resume
// groups that their clients have changed or deleted in the meantime.
func (s *Service) deleteAll(ctx context.Context) error {
	var deletes []model.Change
	for _, r := range s.records() {
		deletes = append(deletes, model.Change{Key: r.Key, Delete: true})
	}
	groups := len(deletes)
	if s.hasProgress() {
		deletes = append(deletes, model.Change{Key: progressKey, Delete: true})
	}

	for changes := range slices.Chunk(deletes, deletesPerChange) {
		if err := s.changeRecords(ctx, &model.RecordChange{Changes: changes}); err != nil {
			return err
		}
	}

	if groups > 0 {
		s.o.Logger.Warn("deleted all push groups because a node runs an older version; pushes are stored once until all nodes are upgraded",
			"groups", groups)
	}
	return nil
}
