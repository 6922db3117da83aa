package model

// OperatorReplicaLabel is the external label by which the Prometheus Operator distinguishes the replicas of an HA pair.
const OperatorReplicaLabel = "prometheus_replica"

// HasOperatorReplica reports whether a key has OperatorReplicaLabel. The labels can be in any order.
func HasOperatorReplica(key []byte) bool {
	for len(key) > 0 {
		// This runs for every written series, so it skips a short label by the length of its name, without decoding it.
		if len(key) >= 4 && key[1] < 0x80 && int(key[3]) != len(OperatorReplicaLabel) {
			key = key[min(len(key), 2+int(key[1])):]
			continue
		}

		name, value, rest, ok := NextKeyLabel(key)
		if !ok {
			return false
		}
		if string(name) == OperatorReplicaLabel {
			return len(value) > 0
		}
		key = rest
	}
	return false
}

// AppendKeyRenamingReplica appends a key in which OperatorReplicaLabel has become replicaLabel. A sorted key remains
// sorted, and an invalid one is appended unchanged.
//
// If the key has both labels with different values, they are joined with a slash. Either of them can be all that
// distinguishes two senders, for example if one HA pair federates from another.
func AppendKeyRenamingReplica(dst, key []byte, replicaLabel string) []byte {
	var operator, own []byte
	var operatorLabel, ownLabel keyRange
	insertAt := len(key)
	for at := 0; at < len(key); {
		name, value, rest, ok := NextKeyLabel(key[at:])
		if !ok {
			return append(dst, key...)
		}

		label := keyRange{at, len(key) - len(rest)}
		switch string(name) {
		case OperatorReplicaLabel:
			operator = value
			operatorLabel = label
		case replicaLabel:
			own = value
			ownLabel = label
		}
		if insertAt == len(key) && string(name) >= replicaLabel {
			insertAt = at
		}
		at = label.to
	}
	if len(operator) == 0 {
		return append(dst, key...)
	}

	value := string(operator)
	if len(own) > 0 && string(own) != value {
		value = string(own) + "/" + value
	}

	first, second := ownLabel, operatorLabel
	if first.to > second.to {
		first, second = second, first
	}
	dst = keyRange{0, insertAt}.appendWithout(dst, key, first, second)
	dst = AppendKeyLabel(dst, replicaLabel, value)
	return keyRange{insertAt, len(key)}.appendWithout(dst, key, first, second)
}

// keyRange is a range of the bytes of a key.
type keyRange struct{ from, to int }

// appendWithout appends the bytes of key in r, except those of the omitted ranges, which must be in order.
func (r keyRange) appendWithout(dst, key []byte, omitted ...keyRange) []byte {
	for _, o := range omitted {
		if r.from <= o.from && o.to <= r.to {
			dst = append(dst, key[r.from:o.from]...)
			r.from = o.to
		}
	}
	return append(dst, key[r.from:r.to]...)
}
