package rollout

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/strandline-db/strandline/cluster"
	"github.com/strandline-db/strandline/cluster/placement"
)

// healthy returns available pods, each of which is a voter of one group.
func healthy(count int, outdated bool) *snapshot {
	s := &snapshot{name: "s", status: &cluster.Status{Groups: []cluster.GroupStatus{{Group: "shard 0", Leader: "s-0"}}}}
	for i := range count {
		name := fmt.Sprint("s-", i)
		s.pods = append(s.pods, pod{name: name, outdated: outdated, ready: true, available: true})
		s.status.Nodes = append(s.status.Nodes, cluster.NodeStatus{Name: name, State: placement.StateMember, Answers: true, Replicas: 1})
		s.status.Groups[0].Members = append(s.status.Groups[0].Members, cluster.Member{Address: name, Voter: true, Answers: true})
	}
	return s
}

func (s *snapshot) unready(i int) { s.pods[i].ready, s.pods[i].available = false, false }

func (s *snapshot) unreachable(i int) {
	s.status.Nodes[i].Answers, s.status.Groups[0].Members[i].Answers = false, false
}

func (s *snapshot) crashed(i int) {
	s.unready(i)
	s.unreachable(i)
	s.pods[i].mayReturn = true
}

func (s *snapshot) drained(i int) {
	s.status.Nodes[i].State, s.status.Nodes[i].Replicas, s.status.Groups[0].Members[i].Voter = placement.StateDraining, 0, false
}

func (s *snapshot) sick(cause cluster.Cause, nodes ...int) {
	for _, i := range nodes {
		s.status.Nodes[i].Health = &cluster.Health{Problems: []cluster.Problem{{Cause: cause, Detail: "is sick"}}}
	}
}

func (s *snapshot) noStatus() { s.status, s.statusErr = nil, errors.New("refused") }

func (s *snapshot) moving() {
	s.status.Plan = &placement.Plan{Why: "drain s-4", State: placement.PlanRunning}
}

func TestPlanRollout(t *testing.T) {
	const blocked = "cannot restart pod s-2 yet: "
	for name, c := range map[string]struct {
		pods     int
		outdated bool
		change   func(*snapshot)
		want     step
	}{
		"up to date":        {3, false, func(*snapshot) {}, step{done, ""}},
		"last pod starting": {3, false, func(s *snapshot) { s.pods[0].available = false }, step{wait, "pod s-0 is not available"}},
		"healthy":           {3, true, func(*snapshot) {}, step{evict, "s-2"}},
		"down pod first":    {3, true, func(s *snapshot) { s.unready(0); s.unreachable(0) }, step{replace, "s-0"}},
		"replaced pod is still down": {3, true, func(s *snapshot) { s.unready(0); s.unreachable(0); s.pods[0].outdated = false },
			step{wait, blocked + "pod s-0 is not available"}},
		"unready pod is needed for quorum": {3, true, func(s *snapshot) { s.unready(0); s.unreachable(0); s.pods[0].outdated = false; s.unready(2) },
			step{wait, blocked + "pod s-0 is not available"}},
		"unready pod first":       {3, true, func(s *snapshot) { s.unready(1) }, step{evict, "s-1"}},
		"readiness lags a crash":  {3, true, func(s *snapshot) { s.unreachable(0) }, step{wait, blocked + "the replica of shard 0 on node s-0 is unavailable"}},
		"status from a partition": {3, true, func(s *snapshot) { s.unreachable(1); s.unreachable(2); s.status.Groups[0].Leader = "" }, step{wait, blocked + "shard 0 has no leader"}},
		"two voters":              {3, true, func(s *snapshot) { s.status.Groups[0].Members[0].Voter = false }, step{wait, blocked + "shard 0 has fewer than three voters"}},
		"no status":               {3, true, func(s *snapshot) { s.unready(0); s.noStatus() }, step{wait, "the cluster status is unavailable: refused"}},
		"all down":                {3, true, func(s *snapshot) { s.unready(0); s.unready(1); s.unready(2); s.noStatus() }, step{replace, "s-0"}},
		"scaled down":             {4, false, func(s *snapshot) { s.drained(3); s.pods = s.pods[:3] }, step{remove, "s-3"}},
		"scaled down, pod terminating": {4, false, func(s *snapshot) { s.drained(3); s.pods, s.departing = s.pods[:3], []string{"s-3"} },
			step{wait, "pod s-3 is terminating"}},
		"scaled down without draining": {5, false, func(s *snapshot) { s.pods = s.pods[:3] },
			step{fail, "the StatefulSet was scaled down, but node s-4 was not drained; set replicas to 5 again, and drain the node before you scale down"}},
		"joined during a scale-down":   {4, false, func(s *snapshot) { s.status.Nodes[3].Replicas, s.pods = 0, s.pods[:3] }, step{drain, "s-3"}},
		"removed, but the pod is back": {4, false, func(s *snapshot) { s.removing = []string{"s-3"} }, step{done, ""}},
		"ready without a quorum":       {3, false, func(s *snapshot) { s.status.Groups[0].Leader = "" }, step{wait, "shard 0 has no leader"}},
		"a partitioned node cannot reach an unready one": {3, true, func(s *snapshot) { s.unready(1); s.unreachable(1); s.unreachable(2); s.status.Groups[0].Leader = "" },
			step{wait, "cannot restart pod s-1 yet: shard 0 has no leader"}},
		"two pods down": {3, true, func(s *snapshot) {
			s.unready(1)
			s.unready(2)
			s.unreachable(1)
			s.unreachable(2)
			s.status.Groups[0].Leader = ""
		}, step{replace, "s-1"}},
		"crash before the rollout": {3, true, func(s *snapshot) { s.crashed(0) }, step{replace, "s-0"}},
		"crash while the new revision fails": {3, true, func(s *snapshot) { s.crashed(0); s.crashed(2); s.pods[2].outdated = false },
			step{wait, "cannot restart pod s-0 yet: pod s-2 is not available"}},
		"new pod has not discovered its targets": {3, true, func(s *snapshot) { s.sick("discovery", 2); s.pods[2].outdated = false },
			step{wait, "cannot restart pod s-1 yet: node s-2 is sick"}},
		"Alertmanager is down for all nodes": {3, true, func(s *snapshot) { s.sick("alertmanager", 0, 1, 2) }, step{evict, "s-2"}},
		"sick pod first":                     {3, true, func(s *snapshot) { s.sick("alertmanager", 0) }, step{evict, "s-0"}},
		"the only node that reaches both others": {3, true, func(s *snapshot) {
			s.sick("link", 0, 2)
			s.pods[0].outdated = false
			s.pods[2].outdated = false
		}, step{wait, "cannot restart pod s-1 yet: node s-0 is sick"}},
		"a slow node does not block":  {3, true, func(s *snapshot) { s.sick("slow", 2); s.pods[2].outdated = false }, step{evict, "s-1"}},
		"scale-down abandoned":        {4, false, func(s *snapshot) { s.drained(3) }, step{add, "s-3"}},
		"node of another StatefulSet": {4, false, func(s *snapshot) { s.drained(3); s.pods, s.status.Nodes[3].Name = s.pods[:3], "s-b-7" }, step{done, ""}},
	} {
		s := healthy(c.pods, c.outdated)
		c.change(s)
		require.Equal(t, c.want, planRollout(s), name)
	}
}

func TestPlanDrain(t *testing.T) {
	s := healthy(5, false)
	require.Equal(t, step{drain, "s-4"}, planDrain(s, 3))
	s.moving()
	require.Equal(t, step{wait, `the plan "drain s-4" is running`}, planDrain(s, 3))
	s.status.Plan = nil
	s.drained(4)
	require.Equal(t, step{drain, "s-3"}, planDrain(s, 3))
	s.drained(3)
	s.status.Groups[0].Members[3].Voter = true
	require.Equal(t, step{wait, "node s-3 is still a voter"}, planDrain(s, 3))
	s.drained(3)
	require.Equal(t, step{done, ""}, planDrain(s, 3))
	s.status.Groups[0].Leader = ""
	require.Equal(t, step{wait, "shard 0 has no leader"}, planDrain(s, 3))

	// An upgrade that does not scale down must be able to repair a cluster that is down.
	s.noStatus()
	require.Equal(t, step{done, ""}, planDrain(s, 5))
	require.Equal(t, wait, planDrain(s, 4).action)
}

func TestSetPods(t *testing.T) {
	now := time.Unix(1000, 0)
	readyFor := func(name, revision string, d time.Duration) corev1.Pod {
		return corev1.Pod{
			ObjectMeta: metav1.ObjectMeta{Name: name, Labels: map[string]string{appsv1.StatefulSetRevisionLabel: revision}},
			Status: corev1.PodStatus{Conditions: []corev1.PodCondition{
				{Type: corev1.PodReady, Status: corev1.ConditionTrue, LastTransitionTime: metav1.NewTime(now.Add(-d))},
			}},
		}
	}
	pods := []corev1.Pod{readyFor("s-0", "old", time.Minute), readyFor("s-1", "new", time.Second), readyFor("s-2", "old", time.Minute), readyFor("s-4", "old", 0)}
	pods[2].DeletionTimestamp = &metav1.Time{Time: now}
	set := &appsv1.StatefulSet{
		ObjectMeta: metav1.ObjectMeta{Name: "s"},
		Spec:       appsv1.StatefulSetSpec{Replicas: new(int32(4)), MinReadySeconds: 10},
		Status:     appsv1.StatefulSetStatus{UpdateRevision: "new"},
	}
	s := &snapshot{name: "s"}
	s.setPods(set, pods, now)
	require.Equal(t, []pod{{name: "s-0", outdated: true, ready: true, available: true}, {name: "s-1", ready: true}, {name: "s-2"}, {name: "s-3"}}, s.pods)
	require.Equal(t, []string{"s-4"}, s.departing)

	for _, c := range []struct {
		age, down time.Duration
		mayReturn bool
	}{{time.Hour, time.Minute, true}, {time.Hour, returnTimeout, false}, {time.Minute, time.Minute, false}} {
		p := readyFor("s-0", "old", c.down)
		p.Status.Conditions[0].Status, p.Status.StartTime = corev1.ConditionFalse, &metav1.Time{Time: now.Add(-c.age)}
		s := &snapshot{name: "s"}
		s.setPods(set, []corev1.Pod{p}, now)
		require.Equal(t, pod{name: "s-0", outdated: true, mayReturn: c.mayReturn}, s.pods[0])
	}
}

// An upgrade must be able to recreate a StatefulSet, but a Job must not outlive an uninstall.
func TestMissingStatefulSet(t *testing.T) {
	s := &snapshot{name: "s", missing: true}
	require.Equal(t, done, planDrain(s, 3).action)
	require.Equal(t, fail, planRollout(s).action)
}
