package placement

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOrderVoterChanges(t *testing.T) {
	// A member is its name, whose first letter is its zone. "+" gets a vote, "-" loses it, and "!" is unhealthy.
	for members, want := range map[string]string{
		"a1- b c a2+":           "a2 a1",
		"a1-! b c a2+":          "a1 a2",
		"a1- b! c a2+":          "the quorum would briefly depend on zone a while b is down or far behind",
		"a1- b! c d+":           "d a1",
		"a1- b c a2+!":          "a2 is down or far behind",
		"a1-! b! c a2+":         "the change would lose the quorum while b is down or far behind",
		"a1 b1 c a2+ b2+":       "a2 b2",
		"a1 b1! c a2+":          "a2",
		"a1 b1 c a2- b2-!":      "b2 a2",
		"a1- b1- c a2+ b2+":     "a2 a1 b2 b1",
		"a1 b1! c! d- e-":       "the change would lose the quorum while b1, c is down or far behind",
		"a1 a2- b1 b2 c! a3+":   "the quorum would briefly depend on zone a while c is down or far behind",
		"a1 a2 b1 b2! c1- c2+ ": "c2 c1",
	} {
		m := &Map{Topology: map[string]Topology{}}
		var voters []Voter
		for _, s := range strings.Fields(members) {
			name := strings.TrimRight(s, "+-!")
			m.Topology[name] = Topology{Zone: name[:1]}
			voters = append(voters, Voter{Node: name, Before: !strings.Contains(s, "+"), After: !strings.Contains(s, "-"), Healthy: !strings.Contains(s, "!")})
		}
		order, err := m.OrderVoterChanges(voters)
		var got []string
		for _, i := range order {
			got = append(got, voters[i].Node)
		}
		if err != nil {
			got = []string{err.Error()}
		}
		require.Equal(t, want, strings.Join(got, " "), members)
	}
}
