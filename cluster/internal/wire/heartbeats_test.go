package wire

import (
	"testing"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"
)

func sampleHeartbeats() *Heartbeats {
	return &Heartbeats{To: "b@2", Header: raft.RPCHeader{ProtocolVersion: 3, ID: []byte("a@1"), Addr: []byte("a")},
		Groups: []Heartbeat{{1, 2, 3, Echo{8, 9}}, {4, 5, 6, Echo{8, 9}}, {Group: 7, Term: 1}}}
}

func TestHeartbeatsFormat(t *testing.T) {
	encoded := []byte("\x03b@2\x03\x03a@1\x01a\x03" + "\x01\x02\x03\x01\x08\x09" + "\x04\x05\x06\x00" + "\x07\x01\x00\x01\x00\x00")
	require.Equal(t, encoded, PutHeartbeats(nil, sampleHeartbeats()))
	require.Equal(t, sampleHeartbeats(), Decode(encoded).Heartbeats())
	require.Equal(t, []byte{8, 9, 1, 0}, PutHeartbeatAcks(nil, Echo{8, 9}, []bool{true, false}))
}

func FuzzHeartbeats(f *testing.F) {
	f.Add(PutHeartbeats(nil, sampleHeartbeats()))
	f.Add(PutHeartbeatAcks(nil, Echo{8, 9}, []bool{true, false}))
	f.Fuzz(func(t *testing.T, b []byte) {
		d := Decode(b)
		if h := d.Heartbeats(); d.End() == nil {
			require.Equal(t, h, Decode(PutHeartbeats(nil, h)).Heartbeats())
		}
		d = Decode(b)
		if now, accepted := d.HeartbeatAcks(2); d.End() == nil {
			nowAgain, acceptedAgain := Decode(PutHeartbeatAcks(nil, now, accepted)).HeartbeatAcks(2)
			require.Equal(t, now, nowAgain)
			require.Equal(t, accepted, acceptedAgain)
		}
	})
}
