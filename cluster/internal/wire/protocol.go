package wire

import "github.com/strandline-db/strandline/cluster/rpc"

// ProtocolVersion is the version of the protocol that this release reports. FORMAT.md lists the versions.
const ProtocolVersion = 4

// IrregularVersion is the first version of the protocol that can report irregular series in response to rpc.KindWrites.
const IrregularVersion = 4

// CompressionVersion is the first version of the protocol whose nodes accept compressed log entries and forwarded operations.
const CompressionVersion = 4

// PushGroupsVersion is the first version of the protocol whose nodes apply the requests of Pushgateway clients to their groups.
const PushGroupsVersion = 4

// Protocol is the body of rpc.KindProtocol. It is zero until that message has arrived.
type Protocol struct {
	Version uint64
	Secret  []byte // for the fingerprints in writes to the node; empty if it does not accept any
}

// PutProtocol encodes a Protocol.
func PutProtocol(dst []byte, p Protocol) []byte {
	return PutBytes(PutUvarints(dst, p.Version), p.Secret)
}

// Protocol decodes a Protocol. A later version may append fields.
func (d *Decoder) Protocol() Protocol {
	p := Protocol{Version: d.Uvarint(), Secret: d.Bytes()}
	if d.Bad {
		return Protocol{}
	}
	return p
}

// ProtocolOf returns what the peer of a link supports on the current connection.
func ProtocolOf(l *rpc.Link) Protocol { return Decode(l.Protocol()).Protocol() }
