package standby

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard/model"
)

type recordModel struct {
	records map[string]model.Record
	rev     uint64
	leader  leader
}

func (m *recordModel) apply(changes ...model.Change) {
	m.rev++
	for _, c := range changes {
		m.records[c.Key] = model.Record{Key: c.Key, Value: c.Value, Rev: m.rev}
		if c.Delete {
			delete(m.records, c.Key)
		}
	}
}

func (m *recordModel) documents() *documents {
	return loadDocuments(maps.Values(m.records), "peer")
}

func (m *recordModel) unsent() []model.Change {
	return m.leader.unsentDocuments(maps.Values(m.records), "peer")
}

// send is leader.sendChanges. It stops after a number of its three steps.
func (m *recordModel) send(to *recordModel, role Role, steps int) {
	for _, c := range m.unsent() {
		m.apply(setBase("peer", c.Key, unknown))
		if steps > 1 {
			merged, _ := to.documents().merge(role, []model.Change{c})
			to.apply(merged.Changes...)
		}
		if steps > 2 {
			m.apply(setBase("peer", c.Key, digestOf(c)))
		}
	}
}

func TestDocumentsConverge(t *testing.T) {
	keys := []string{"dashboards/a", "stored/b", "webhook/out/c", creationKey()}
	rapid.Check(t, func(t *rapid.T) {
		primary := &recordModel{records: map[string]model.Record{}}
		other := &recordModel{records: map[string]model.Record{}}
		other.apply(model.Change{Key: creationKey(), Value: []byte("new")})
		edit := func(m *recordModel) {
			value := rapid.SampledFrom([]string{"", "1", "2"}).Draw(t, "value")
			m.apply(model.Change{Key: rapid.SampledFrom(keys).Draw(t, "key"), Value: []byte(value), Delete: value == ""})
		}
		for range 20 {
			edit(primary)
			primary.send(other, Standby, rapid.IntRange(1, 3).Draw(t, "steps"))
			if rapid.Bool().Draw(t, "failover") {
				edit(primary)
				edit(other)
				primary, other = other, primary
				queued := primary.records["webhook/out/c"]
				other.send(primary, Primary, rapid.IntRange(1, 3).Draw(t, "steps"))
				other.send(primary, Primary, 3)
				require.Equal(t, queued, primary.records["webhook/out/c"], "a former primary has changed a notification")
			}
		}
		primary.send(other, Standby, 3)
		for _, key := range keys {
			require.Equal(t, primary.documents().asChange(key), other.documents().asChange(key))
		}
		require.Empty(t, primary.unsent())
	})
}

func TestUnchangedDocumentsAreNotLoaded(t *testing.T) {
	primary := &recordModel{records: map[string]model.Record{}}
	other := &recordModel{records: map[string]model.Record{}}
	for i := range 100 {
		primary.apply(model.Change{Key: fmt.Sprint("dashboards/", i), Value: []byte("{}")})
	}
	primary.send(other, Standby, 3)
	require.Empty(t, primary.unsent())

	allocations := testing.AllocsPerRun(5, func() {
		primary.apply(put(receivedKey, received{})) // Other records change all the time.
		primary.unsent()
	})
	require.Less(t, allocations, 20.0)

	deletion := model.Change{Key: "dashboards/7", Delete: true}
	primary.apply(deletion)
	require.Equal(t, []model.Change{deletion}, primary.unsent())
	require.Equal(t, []model.Change{deletion}, primary.unsent(), "it has not been sent")
}

func TestPeerCannotWriteOtherRecords(t *testing.T) {
	for _, key := range []string{stateKey, "auth/session/key", "cluster/nodes/n1", "retention-policy/0"} {
		_, err := decodeMessage([]byte(`{"from": {"version": 1}, "documents": [{"key": "` + key + `"}]}`))
		require.ErrorContains(t, err, key)
	}
}

func FuzzDecode(f *testing.F) {
	f.Add([]byte(`{"from":{"version":1},"documents":[{"key":"stored/a"}],"deletion":{"selectors":[[{"type":2,"name":"a","value":"b+"}]]}}`))
	f.Add([]byte(`{"version":1,"id":"a","role":"primary","finished":1,"selectors":[[{"type":9}]]}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		var records []model.Record
		for _, key := range []string{stateKey, receivedKey, deletionPrefix + "1", basePrefix + "1"} {
			records = append(records, model.Record{Key: key, Value: data})
		}
		v := loadView(records, Primary)
		require.True(t, v.err == nil || v.Role == Standby)
		_, _, _ = decodeQueue(v.deletions)
		m, err := decodeMessage(data)
		if err != nil {
			return
		}
		merged, _ := loadDocuments(slices.Values(records), "peer").merge(Standby, m.Documents)
		require.GreaterOrEqual(t, len(merged.Changes), len(m.Documents))
		if m.Deletion != nil {
			_, _ = m.Deletion.matchers()
		}
	})
}

func TestStandbyHasTheDefaultsOfItsPrimary(t *testing.T) {
	adopted := model.Change{Key: engine.CreationPrefix + "adopted/operator-replica", Value: []byte("false")}
	for name, records := range map[string][]model.Change{
		"created by 0.5.0": nil,
		"created by 0.8.0": engine.CreationRecords(engine.LevelNewest, 0),
		"upgraded":         append(engine.CreationRecords(engine.LevelNewest, 0), adopted),
		"new":              engine.CreationRecords(engine.LevelNewest, engine.DefaultsLabels),
	} {
		primary := &recordModel{records: map[string]model.Record{}}
		primary.apply(records...)
		other := &recordModel{records: map[string]model.Record{}}
		other.apply(engine.CreationRecords(engine.LevelNewest, engine.DefaultsLabels)...)

		primary.send(other, Standby, 3)
		require.ElementsMatch(t, slices.Collect(maps.Keys(primary.documents().current)), slices.Collect(maps.Keys(other.documents().current)), name)
	}
}
