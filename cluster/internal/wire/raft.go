package wire

import (
	"encoding/binary"

	"github.com/hashicorp/raft"

	"github.com/strandline-db/strandline/cluster/rpc"
)

func PutHeader(dst []byte, h *raft.RPCHeader) []byte {
	dst = binary.AppendUvarint(dst, uint64(h.ProtocolVersion))
	return PutBytes(PutBytes(dst, h.ID), h.Addr)
}

func (d *Decoder) Header() raft.RPCHeader {
	return raft.RPCHeader{ProtocolVersion: raft.ProtocolVersion(d.Uvarint()), ID: d.Bytes(), Addr: d.Bytes()}
}

func PutAppendRequest(dst []byte, r *raft.AppendEntriesRequest) []byte {
	size := len(r.ID) + len(r.Addr) + 16*binary.MaxVarintLen64
	for _, e := range r.Entries {
		size += len(e.Data) + 4*binary.MaxVarintLen64
	}
	dst = rpc.Room(dst, size)
	dst = PutUvarints(PutHeader(dst, &r.RPCHeader), r.Term, r.PrevLogEntry, r.PrevLogTerm, r.LeaderCommitIndex, uint64(len(r.Entries)))
	for _, e := range r.Entries {
		dst = append(PutUvarints(dst, e.Index, e.Term), byte(e.Type))
		dst = PutBytes(dst, e.Data)
	}
	return dst
}

func (d *Decoder) AppendRequest() *raft.AppendEntriesRequest {
	r := &raft.AppendEntriesRequest{RPCHeader: d.Header(), Term: d.Uvarint(), PrevLogEntry: d.Uvarint(), PrevLogTerm: d.Uvarint(), LeaderCommitIndex: d.Uvarint()}
	for n := d.Uvarint(); n > 0 && !d.Bad; n-- {
		e := &raft.Log{Index: d.Uvarint(), Term: d.Uvarint()}
		e.Type, e.Data = raft.LogType(d.Byte()), d.Bytes()
		r.Entries = append(r.Entries, e)
	}
	return r
}

// PutAppend encodes a request of rpc.KindAppend. It compresses the entries if the receiver supports that.
func PutAppend(dst []byte, r *raft.AppendEntriesRequest, receiver Protocol) []byte {
	if receiver.Version < CompressionVersion || len(r.Entries) == 0 {
		return PutAppendRequest(dst, r)
	}

	var c compressor
	compressed := *r
	compressed.Entries = make([]*raft.Log, len(r.Entries))
	for i, e := range r.Entries {
		compressed.Entries[i] = &raft.Log{Index: e.Index, Term: e.Term, Type: e.Type, Data: c.compress(e.Data)}
	}

	// The flag is last, so that a node that has just been rolled back rejects the message instead of storing these bytes.
	return PutBool(PutAppendRequest(dst, &compressed), true)
}

// Append decodes a request of rpc.KindAppend or rpc.KindAnnounce.
func (d *Decoder) Append() *raft.AppendEntriesRequest {
	r := d.AppendRequest()
	if d.optionalFlag() {
		for _, e := range r.Entries {
			e.Data = d.decompress(e.Data)
		}
	}
	return r
}

func PutAppendResponse(dst []byte, r *raft.AppendEntriesResponse) []byte {
	dst = PutUvarints(PutHeader(dst, &r.RPCHeader), r.Term, r.LastLog)
	return PutBool(PutBool(dst, r.Success), r.NoRetryBackoff)
}

func (d *Decoder) AppendResponse(r *raft.AppendEntriesResponse) {
	r.RPCHeader, r.Term, r.LastLog = d.Header(), d.Uvarint(), d.Uvarint()
	r.Success, r.NoRetryBackoff = d.Bool(), d.Bool()
}

func PutVote(dst []byte, r *raft.RequestVoteRequest) []byte {
	return PutBool(PutUvarints(PutHeader(dst, &r.RPCHeader), r.Term, r.LastLogIndex, r.LastLogTerm), r.LeadershipTransfer)
}

func (d *Decoder) Vote() *raft.RequestVoteRequest {
	return &raft.RequestVoteRequest{RPCHeader: d.Header(), Term: d.Uvarint(), LastLogIndex: d.Uvarint(), LastLogTerm: d.Uvarint(), LeadershipTransfer: d.Bool()}
}

func PutPreVote(dst []byte, r *raft.RequestPreVoteRequest) []byte {
	return PutUvarints(PutHeader(dst, &r.RPCHeader), r.Term, r.LastLogIndex, r.LastLogTerm)
}

func (d *Decoder) PreVote() *raft.RequestPreVoteRequest {
	return &raft.RequestPreVoteRequest{RPCHeader: d.Header(), Term: d.Uvarint(), LastLogIndex: d.Uvarint(), LastLogTerm: d.Uvarint()}
}

// PutGranted encodes the response to a vote or pre-vote request.
func PutGranted(dst []byte, h *raft.RPCHeader, term uint64, granted bool) []byte {
	return PutBool(PutUvarints(PutHeader(dst, h), term), granted)
}

func (d *Decoder) Granted() (h raft.RPCHeader, term uint64, granted bool) {
	return d.Header(), d.Uvarint(), d.Bool()
}

// PutInstall encodes an InstallSnapshot request, followed by the snapshot's data.
func PutInstall(dst []byte, r *raft.InstallSnapshotRequest, data []byte) []byte {
	dst = PutUvarints(PutHeader(dst, &r.RPCHeader), uint64(r.SnapshotVersion), r.Term, r.LastLogIndex, r.LastLogTerm, r.ConfigurationIndex)
	return PutBytes(PutBytes(dst, r.Configuration), data)
}

func (d *Decoder) Install() (*raft.InstallSnapshotRequest, []byte) {
	r := &raft.InstallSnapshotRequest{RPCHeader: d.Header(), SnapshotVersion: raft.SnapshotVersion(d.Uvarint()), Term: d.Uvarint(),
		LastLogIndex: d.Uvarint(), LastLogTerm: d.Uvarint(), ConfigurationIndex: d.Uvarint(), Configuration: d.Bytes()}
	data := d.Bytes()
	r.Size = int64(len(data))
	return r, data
}

func PutInstallResponse(dst []byte, r *raft.InstallSnapshotResponse) []byte {
	return PutGranted(dst, &r.RPCHeader, r.Term, r.Success)
}

// ForMember starts a request with the ID of its recipient. The node at that address may be a later incarnation,
// which must not respond or vote in its place.
func ForMember(id raft.ServerID) []byte { return PutBytes(nil, id) }

// Echo is a time that only the follower that created it can interpret: the random ID of its process, and the
// nanoseconds since its start. The zero value means no time.
type Echo struct{ Life, Clock uint64 }

func PutEcho(b []byte, e Echo) []byte { return PutUvarints(b, e.Life, e.Clock) }

func (d *Decoder) Echo() Echo { return Echo{d.Uvarint(), d.Uvarint()} }
