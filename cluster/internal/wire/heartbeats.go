package wire

import "github.com/hashicorp/raft"

// Heartbeats is a request of rpc.KindHeartbeats.
type Heartbeats struct {
	To     raft.ServerID
	Header raft.RPCHeader // identifies the leader
	Groups []Heartbeat
}

// Heartbeat is the part of Heartbeats that is specific to a group.
type Heartbeat struct {
	Group     uint64
	Term      uint64
	Committed uint64 // the leader's commit index, or 0
	Echo      Echo
}

// PutHeartbeats encodes a request of rpc.KindHeartbeats. It omits an echo that equals the previous one.
func PutHeartbeats(dst []byte, h *Heartbeats) []byte {
	dst = PutHeader(PutBytes(dst, h.To), &h.Header)
	dst = PutUvarints(dst, uint64(len(h.Groups)))
	var echo Echo
	for _, g := range h.Groups {
		dst = PutBool(PutUvarints(dst, g.Group, g.Term, g.Committed), g.Echo != echo)
		if g.Echo != echo {
			echo = g.Echo
			dst = PutEcho(dst, echo)
		}
	}
	return dst
}

// Heartbeats decodes a request of rpc.KindHeartbeats.
func (d *Decoder) Heartbeats() *Heartbeats {
	h := &Heartbeats{To: raft.ServerID(d.Bytes()), Header: d.Header()}
	var echo Echo
	for n := d.Uvarint(); n > 0 && !d.Bad; n-- {
		g := Heartbeat{Group: d.Uvarint(), Term: d.Uvarint(), Committed: d.Uvarint()}
		if d.Bool() {
			echo = d.Echo()
		}
		g.Echo = echo
		h.Groups = append(h.Groups, g)
	}
	return h
}

// PutHeartbeatAcks encodes the response to rpc.KindHeartbeats: the follower's time, and whether it has accepted
// each heartbeat.
func PutHeartbeatAcks(dst []byte, now Echo, accepted []bool) []byte {
	dst = PutEcho(dst, now)
	for _, ok := range accepted {
		dst = PutBool(dst, ok)
	}
	return dst
}

// HeartbeatAcks decodes the response to n heartbeats.
func (d *Decoder) HeartbeatAcks(n int) (now Echo, accepted []bool) {
	now = d.Echo()
	accepted = make([]bool, n)
	for i := range accepted {
		accepted[i] = d.Bool()
	}
	return now, accepted
}
