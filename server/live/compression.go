package live

import (
	"bytes"
	"encoding/binary"
	"strconv"
	"strings"

	"github.com/klauspost/compress/flate"

	qlive "github.com/strandline-db/strandline/query/live"
)

// headerExtensions is spelt as net/http does.
const headerExtensions = "Sec-Websocket-Extensions"

// deflate is the extension that compresses each message by itself (RFC 7692).
const deflate = "permessage-deflate"

// offersDeflate reports whether one of the extensions that a client offers is a compression that we
// can keep to. We can't keep to a window of a certain size. An offer with anything else must be
// declined, as the client would fail the connection (RFC 7692, 5.1 and 7.1).
func offersDeflate(headers []string) bool {
	for offer := range strings.SplitSeq(strings.Join(headers, ","), ",") {
		name, params, some := strings.Cut(offer, ";")
		if strings.TrimSpace(name) == deflate && (!some || keepable(params)) {
			return true
		}
	}
	return false
}

// keepable reports whether we know and can do what the parameters of an offer ask for, each
// of which may be there once.
func keepable(params string) bool {
	seen := map[string]bool{}
	for param := range strings.SplitSeq(params, ";") {
		name, value, given := strings.Cut(param, "=")
		name, value = strings.TrimSpace(name), strings.Trim(value, " \t\"")
		if seen[name] {
			return false
		}
		seen[name] = true
		switch name {
		case "server_no_context_takeover", "client_no_context_takeover":
			if given {
				return false
			}
		case "client_max_window_bits": // what the client can do; we read a window of any size
			if bits, err := strconv.Atoi(value); given && (err != nil || bits < 8 || bits > 15) {
				return false
			}
		default:
			return false
		}
	}
	return true
}

// packer compresses messages.
type packer struct {
	out   bytes.Buffer
	flate *flate.Writer
}

// pack returns a message as RFC 7692, 7.2.1 wants it: in whole blocks, without the four bytes that
// end them. Nothing in it refers to what was sent before, so it may follow on other blocks.
func (s *Server) pack(message []byte) []byte {
	p := s.packers.Get()
	if p == nil {
		p = &packer{}
		p.flate, _ = flate.NewWriter(&p.out, flate.BestSpeed) // the level is valid
	}
	p.out.Reset()
	p.flate.Reset(&p.out)
	_, _ = p.flate.Write(message) // a Buffer takes all
	_ = p.flate.Flush()
	packed := bytes.Clone(p.out.Bytes()[:p.out.Len()-4])
	if p.out.Cap() <= 4*chunk {
		s.packers.Put(p)
	}
	return packed
}

// packStep compresses the part of a data frame that is the same for all clients.
func (s *Server) packStep(step *qlive.Step) []byte { return s.pack(step.Encoded(encodeStep)) }

// storedHead is how many bytes come before those of a stored block.
const storedHead = 5

// appendStored writes a block that is not compressed (RFC 1951, 3.2.4), of less than 64 KiB.
func appendStored(b, p []byte) []byte {
	b = append(b, 0)
	b = binary.LittleEndian.AppendUint16(b, uint16(len(p)))
	b = binary.LittleEndian.AppendUint16(b, ^uint16(len(p)))
	return append(b, p...)
}
