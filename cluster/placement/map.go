package placement

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/recordtable"
)

// The cluster's map is what all nodes know of it: records of the metadata's group, in
// JSON, below Prefix.
//
//	cluster/nodes/NAME     NodeRecord
//	cluster/topology/NAME  Topology
//	cluster/shards/NNNN    ShardRecord
//	cluster/level          LevelRecord
//	cluster/automation     Automation
//	cluster/plan           Plan
//	cluster/moves/NNNN     Move, of the plan; the number is its place in it
//
// Every version ignores the keys that it does not know, and preserves their records.
const (
	Prefix         = "cluster/"
	NodePrefix     = Prefix + "nodes/"
	TopologyPrefix = Prefix + "topology/"
	AutomationKey  = Prefix + "automation"
	shardPrefix    = Prefix + "shards/"
	LevelKey       = Prefix + "level"
	PlanKey        = Prefix + "plan"
	movePrefix     = Prefix + "moves/"
	numberFormat   = "%04d"
)

// NodeState says what is meant to become of a node.
type NodeState string

// States of a node.
const (
	StateMember   NodeState = "member"
	StateDraining NodeState = "draining" // its replicas are to move off it
	StateRemoved  NodeState = "removed"
)

// NodeRecord is what the map says of a node.
type NodeRecord struct {
	Name        string    `json:"name"`
	Incarnation string    `json:"incarnation"`
	Address     string    `json:"address"`
	HTTP        string    `json:"http,omitempty"`
	State       NodeState `json:"state"`
	Level       int       `json:"level,omitempty"` // to which its folder is raised; see LevelRecord
	Rev         uint64    `json:"-"`               // of the record
	// SeriesCapacity is the number of active series that fit in the node's memory, or 0 if it is unknown.
	SeriesCapacity int `json:"seriesCapacity,omitempty"`
}

// ShardRecord says where a shard lies: on Replicas, by name, and on Learner before it
// becomes one of them. Its leader should be Leader, or whom PreferredLeaders chooses.
type ShardRecord struct {
	Replicas []string `json:"replicas"`
	Learner  string   `json:"learner,omitempty"`
	Leader   string   `json:"leader,omitempty"` // that someone asked for
	Rev      uint64   `json:"-"`                // of the record
}

// On tells whether a node has one of the shard's replicas.
func (s *ShardRecord) On(name string) bool { return slices.Contains(s.Replicas, name) }

// LevelRecord is the level of log entries that every node is to understand.
type LevelRecord struct {
	Level int    `json:"level"`
	Rev   uint64 `json:"-"` // of the record
}

// Automation controls the plans that the coordinator starts automatically.
type Automation struct {
	Paused bool `json:"paused,omitempty"` // by an operator
	// Initial is set from the bootstrap, which ignores zones and weights, until the first rebalance.
	Initial bool   `json:"initial,omitempty"`
	Rev     uint64 `json:"-"` // of the record
}

// Map is the map at one moment, immutable.
type Map struct {
	Seeded bool // false: derived from who formed the cluster
	Nodes  map[string]NodeRecord
	Shards []ShardRecord
	Level  LevelRecord
	Plan   *Plan
	Moves  []Move // of plan

	Topology   map[string]Topology // by node
	Automation Automation
}

// Members returns the names of the nodes that are in one of the states, sorted.
func (m *Map) Members(states ...NodeState) []string {
	var out []string
	for _, name := range slices.Sorted(maps.Keys(m.Nodes)) {
		if slices.Contains(states, m.Nodes[name].State) {
			out = append(out, name)
		}
	}
	return out
}

// Replicas returns the number of shards that have a replica on a node.
func (m *Map) Replicas(name string) (n int) {
	for i := range m.Shards {
		if m.Shards[i].On(name) {
			n++
		}
	}
	return n
}

// Planned tells whether a move of the last plan that has not ended leads to or from a node.
func (m *Map) Planned(name string) bool {
	return slices.ContainsFunc(m.Moves, func(x Move) bool { return !x.Ended() && (x.From == name || x.To == name) })
}

// Moving tells whether a move of a shard is under way.
func (m *Map) Moving(shard int) bool {
	if !m.Plan.Open() {
		return false
	}
	return slices.ContainsFunc(m.Moves, func(x Move) bool { return x.Shard == shard && x.Phase != PhasePlanned && !x.Ended() })
}

// Below returns a node whose folder is not raised to a level, or that may get entries of it all
// the same; "" if there is none.
func (m *Map) Below(level int) string {
	for _, name := range m.Members(StateMember, StateDraining) {
		if m.Level.Level < level || m.Nodes[name].Level < level {
			return name
		}
	}
	return ""
}

// ShardKey is the key of a shard's record.
func ShardKey(i int) string { return fmt.Sprintf(shardPrefix+numberFormat, i) }

// MoveKey is the key of the plan's move with a number.
func MoveKey(i int) string { return fmt.Sprintf(movePrefix+numberFormat, i) }

// Read builds a map from records.
func Read(records []model.Record, shards int) (*Map, error) {
	return new(Decoder).Read(records, shards)
}

// Read builds a map from records. The caller may modify it.
func (d *Decoder) Read(records []model.Record, shards int) (*Map, error) {
	m := &Map{Nodes: map[string]NodeRecord{}, Topology: map[string]Topology{}, Shards: make([]ShardRecord, shards)}
	for i := range records {
		r := &records[i]
		if err := m.add(d, r); err != nil {
			return nil, fmt.Errorf("record %q: %w", r.Key, err)
		}
	}
	return m, nil
}

func (m *Map) add(d *Decoder, r *model.Record) error {
	switch {
	case strings.HasPrefix(r.Key, NodePrefix):
		var x NodeRecord
		if err := json.Unmarshal(r.Value, &x); err != nil {
			return err
		}
		x.Rev = r.Rev
		m.Nodes[x.Name] = x
	case strings.HasPrefix(r.Key, shardPrefix):
		i, err := strconv.Atoi(strings.TrimPrefix(r.Key, shardPrefix))
		if err != nil || i < 0 || i >= len(m.Shards) {
			return fmt.Errorf("there is no such shard: %w", err)
		}
		x, err := d.shards.decode(r)
		x.Rev, x.Replicas = r.Rev, slices.Clone(x.Replicas)
		m.Seeded, m.Shards[i] = true, x
		return err
	case strings.HasPrefix(r.Key, TopologyPrefix):
		x := Topology{Rev: r.Rev}
		if err := json.Unmarshal(r.Value, &x); err != nil {
			return err
		}
		m.Topology[strings.TrimPrefix(r.Key, TopologyPrefix)] = x
	case r.Key == AutomationKey:
		m.Automation.Rev = r.Rev
		return json.Unmarshal(r.Value, &m.Automation)
	case r.Key == LevelKey:
		m.Level.Rev = r.Rev
		return json.Unmarshal(r.Value, &m.Level)
	case r.Key == PlanKey:
		m.Plan = &Plan{Rev: r.Rev}
		return json.Unmarshal(r.Value, m.Plan)
	case strings.HasPrefix(r.Key, movePrefix):
		x, err := d.moves.decode(r)
		if err != nil {
			return err
		}
		x.Rev = r.Rev
		m.Moves = append(m.Moves, x) // records come in order of their keys
	}
	return nil
}

var mapTable = recordtable.JSON[any](Prefix)

// Put adds to c that v is written to a record of the map, on condition that the record still has the revision rev.
func Put(c *model.RecordChange, key string, rev uint64, v any) error {
	put, err := mapTable.Put(key, v)
	if err != nil {
		return err
	}
	c.Guards = append(c.Guards, model.Guard{Key: key, Rev: rev})
	c.Changes = append(c.Changes, put)
	return nil
}
