package pushgroups

import (
	"fmt"

	"github.com/strandline-db/strandline/shard/model"
)

// The limits of one group. Its record must also fit in model.MaxRecordValue.
const (
	maxGroupSeries = 10_000
	maxGroupBytes  = 4 << 20 // uncompressed
)

// The limits of a share, which is a tenant within a team. A client can invent tenants, so each team has twice these amounts,
// and a share can use half of what the others in its team leave.
const (
	maxShareGroups = 10_000
	maxShareSeries = 100_000
	maxShareBytes  = 16 << 20
)

const storeOnceAdvice = "to store samples without keeping a group, append /api/v1/import/prometheus to the URL of the gateway"

func errGroupTooLarge() error {
	return fmt.Errorf("%w: a group can have %d series and %d KiB after compression; divide it with another grouping label, or %s",
		ErrLimit, maxGroupSeries, model.MaxRecordValue>>10, storeOnceAdvice)
}

// checkShare returns an error if replacing some groups by next would exceed the limits of its share. Concurrent pushes
// can exceed them by their own size, and the changes of other nodes count from the next call of Repeat.
func (s *Service) checkShare(next *group, replaced []*group) error {
	var before usage
	for _, g := range replaced {
		if g.Team == next.Team && g.Share == next.Share {
			before.add(usageOf(&g.header))
		}
	}

	// A group that does not grow can always be pushed.
	if next.Series <= before.series && next.Bytes <= before.bytes {
		return nil
	}

	s.usage.ensureLoaded(s.records)
	own, others := s.usage.without(shareID{next.Team, next.Share}, replaced)
	own.add(usageOf(&next.header))

	for _, limit := range []struct {
		unit          string
		used, allowed int
		grows         bool
	}{
		{"groups", own.groups, maxShareGroups - others.groups/2, before.groups == 0},
		{"series in groups", own.series, maxShareSeries - others.series/2, next.Series > before.series},
		{"bytes in groups", own.bytes, maxShareBytes - others.bytes/2, next.Bytes > before.bytes},
	} {
		if limit.grows && limit.used > limit.allowed {
			return fmt.Errorf("%w: this sender can have %d %s; delete unused ones, which %s lists, or %s",
				ErrLimit, limit.allowed, limit.unit, listPath, storeOnceAdvice)
		}
	}
	return nil
}
