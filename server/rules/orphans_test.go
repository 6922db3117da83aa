package rules

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/auth"
)

// switchableTeam is a team whose access fails with an error that a test sets.
type switchableTeam struct{ err atomic.Pointer[error] }

// manage makes a Manager without groups use the team, and passes it the team's group.
func (s *switchableTeam) manage(p *process, m *Manager, owner auth.Owner) *GroupSpec {
	synctest.Wait()
	if len(m.wantedGroups()) == 0 {
		m.o.AccessOf = func(*auth.Owner) (*auth.Access, error) {
			if err := s.err.Load(); err != nil {
				return nil, *err
			}
			return &auth.Access{}, nil
		}
	}
	groups, err := Parse("ns", []byte("groups: [{name: g, rules: [{alert: Down, expr: up == 0, for: 10m}]}]"), p.engine.Parser(), Defaults{Interval: 10 * time.Second})
	require.NoError(p.t, err)
	groups[0].Origin = &Origin{Kind: groupKind, Team: "shop", ID: "ns/g", Owner: &owner}
	m.Set(groups)
	synctest.Wait()
	return &groups[0]
}

func TestAlertsOutlastARestartWithoutTheirTeam(t *testing.T) {
	for reason, want := range map[error][]string{auth.ErrTeamMissing: {"Down a"}, auth.ErrSuspended: {}} {
		inBubble(t, func(p *process) {
			var team switchableTeam
			team.manage(p, p.m, auth.Owner{})
			p.until(12*time.Minute, "a=0")
			team.err.Store(&reason)
			p.m.Close()
			p.open()
			team.manage(p, p.m, auth.Owner{})
			p.until(30*time.Minute, "a=0")
			require.Equal(p.t, want, p.firing(), "while the team is %v", reason)
			if len(want) == 0 {
				return
			}

			team.manage(p, p.m, auth.Owner{Listed: true}) // A new owner restarts the group.
			team.err.Store(nil)
			p.until(45*time.Minute, "a=0")
			require.Equal(p.t, want, p.firing(), "after the team has returned")
		})
	}
}

func TestClusterRenewsAlertsOfAMissingTeam(t *testing.T) {
	inCluster(t, "groups: []", func(p *process, c *testCluster) {
		var team switchableTeam
		var unit uint64
		for _, n := range c.nodes {
			unit = team.manage(p, n.api.m, auth.Owner{}).unit()
		}
		c.assignUnit(unit, 0)
		p.until(12*time.Minute, "a=0")
		team.err.Store(&auth.ErrTeamMissing)
		c.assignUnit(unit, -1)
		p.until(40*time.Minute, "a=0")
		require.Equal(p.t, []string{"Down a"}, p.firing())
		p.until(90*time.Minute, "a=0")
		require.Empty(p.t, p.firing(), "after the outage tolerance")
	})
}
