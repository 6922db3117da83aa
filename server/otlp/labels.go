package otlp

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/strandline-db/strandline/shard/model"
)

const (
	scopePrefix = "otel_scope_"
	// nameBytes is the memory of an entry in a map of translated names, without its strings.
	nameBytes = 128
)

// sharedLabel is a label that all series of a resource or scope have.
type sharedLabel struct {
	name, value string
	overrides   bool // an attribute of a data point with the same name, even if value is empty
}

// appendLabel appends a label to a key, unless its value is empty.
func appendLabel(key []byte, name, value string) []byte {
	if value == "" {
		return key
	}
	return model.AppendKeyLabel(key, name, value)
}

// labelNames translates attribute keys to label names, once per key and request.
type labelNames struct {
	meter    *meter
	settings *settings
	known    map[string]string
}

func (n *labelNames) translate(key string) (string, error) {
	if name, ok := n.known[key]; ok {
		return name, nil
	}
	name, err := n.settings.labelNamer.Build(key)
	if err != nil {
		return "", fmt.Errorf("%.500v", err)
	}
	n.meter.spend(nameBytes + len(key) + len(name))
	n.known[key] = name
	return name, nil
}

// layout has the label names for a list of attribute keys, in sorted order. The data points of a metric
// usually have the same keys in the same order, so they can use the layout of the previous point.
type layout struct {
	keys   []string
	slots  []slot
	joined []byte

	// shared has the encoded shared labels whose names no slot has. It is valid only if merged is set.
	shared []byte
	merged bool
}

type slot struct {
	name      string
	attribute int  // index
	continues bool // the next slot has the same name

	// merge sets these.
	sharedEnd int          // the length of the labels in layout.shared that precede the slot
	sameName  *sharedLabel // nil if no shared label has the name of the slot
}

func (l *layout) reset() {
	l.merged = false
	l.keys = emptied(l.keys)
	l.slots = emptied(l.slots)
}

// arrange adapts the layout to the attributes.
func (l *layout) arrange(attributes []attribute, names *labelNames) error {
	if slices.EqualFunc(l.keys, attributes, func(key string, a attribute) bool { return key == a.key }) {
		return nil
	}
	l.reset()
	for i, a := range attributes {
		name := a.key
		if !names.settings.labelNamer.UTF8Allowed || name == "" {
			var err error
			if name, err = names.translate(a.key); err != nil {
				l.reset()
				return err
			}
		}
		l.keys = append(l.keys, a.key)
		l.slots = append(l.slots, slot{name: name, attribute: i})
	}
	slices.SortFunc(l.slots, func(a, b slot) int {
		if c := cmp.Compare(a.name, b.name); c != 0 {
			return c
		}
		return cmp.Or(cmp.Compare(l.keys[a.attribute], l.keys[b.attribute]), a.attribute-b.attribute)
	})
	for i := 1; i < len(l.slots); i++ {
		l.slots[i-1].continues = l.slots[i-1].name == l.slots[i].name
	}
	return nil
}

// merge finds the positions of the sorted shared labels among the slots.
func (l *layout) merge(shared []sharedLabel) {
	l.shared = l.shared[:0]
	for i := range l.slots {
		s := &l.slots[i]
		s.sameName = nil
		for ; len(shared) > 0 && shared[0].name <= s.name; shared = shared[1:] {
			if shared[0].name == s.name {
				s.sameName = &shared[0]
			} else {
				l.shared = appendLabel(l.shared, shared[0].name, shared[0].value)
			}
		}
		s.sharedEnd = len(l.shared)
	}
	for _, s := range shared {
		l.shared = appendLabel(l.shared, s.name, s.value)
	}
	l.merged = true
}

// appendLabels appends the labels of the arranged attributes, merged with the sorted shared labels, to a key. The caller
// must clear l.merged when the shared labels change.
func (l *layout) appendLabels(key []byte, attributes []attribute, shared []sharedLabel) []byte {
	if !l.merged {
		l.merge(shared)
	}
	copied := 0
	for i := 0; i < len(l.slots); i++ {
		s := &l.slots[i]
		value := attributes[s.attribute].value
		if s.continues {
			value, i = l.join(attributes, i)
		}
		if s.sameName != nil && (s.sameName.overrides || value == "") {
			value = s.sameName.value
		}
		if s.sharedEnd > copied {
			key = append(key, l.shared[copied:s.sharedEnd]...)
			copied = s.sharedEnd
		}
		key = appendLabel(key, s.name, value)
	}
	return append(key, l.shared[copied:]...)
}

// join returns the values of all attributes with the label name of slot i, separated by semicolons, and the
// last slot with that name. The value is valid until the next call.
func (l *layout) join(attributes []attribute, i int) (value string, last int) {
	l.joined = l.joined[:0]
	for ; ; i++ {
		if len(l.joined) > 0 {
			l.joined = append(l.joined, ';')
		}
		l.joined = append(l.joined, attributes[l.slots[i].attribute].value...)
		if !l.slots[i].continues {
			return view(l.joined), i
		}
	}
}

// keepLast sorts labels by name, and keeps only the last one with each name.
func keepLast(labels []sharedLabel) []sharedLabel {
	slices.Reverse(labels)
	slices.SortStableFunc(labels, func(a, b sharedLabel) int { return cmp.Compare(a.name, b.name) })
	return slices.CompactFunc(labels, func(a, b sharedLabel) bool { return a.name == b.name })
}

// appendIdentity appends the labels instance and job of a resource, in this order, as far as it has them.
func appendIdentity(labels []sharedLabel, attributes []attribute) []sharedLabel {
	find := func(key string) (value string, ok bool) {
		i := slices.IndexFunc(attributes, func(a attribute) bool { return a.key == key })
		if i < 0 {
			return "", false
		}
		return attributes[i].value, true
	}
	if instance, _ := find(serviceInstance); instance != "" {
		labels = append(labels, sharedLabel{"instance", instance, true})
	}
	job, hasName := find(serviceName)
	if namespace, ok := find(serviceNamespace); ok && hasName {
		job = namespace + "/" + job
	}
	if job != "" {
		labels = append(labels, sharedLabel{"job", job, true})
	}
	return labels
}

// appendPromoted appends the labels of the promoted attributes of a resource.
func (n *labelNames) appendPromoted(labels []sharedLabel, attributes []attribute) ([]sharedLabel, error) {
	hasInstance := hasInstanceID(attributes)
	for _, a := range attributes {
		if !n.settings.promotes(a.key, hasInstance) {
			continue
		}
		name, err := n.translate(a.key)
		if err != nil {
			return labels, fmt.Errorf("resource attribute: %w", err)
		}
		labels = append(labels, sharedLabel{name, a.value, false})
	}
	return labels, nil
}

// appendScope appends the labels of an instrumentation scope.
func (n *labelNames) appendScope(labels []sharedLabel, s *scope, attributes []attribute) ([]sharedLabel, error) {
	first := len(labels)
	for _, a := range attributes {
		name, err := n.translate(scopePrefix + a.key)
		if err != nil {
			return labels, fmt.Errorf("scope attribute: %w", err)
		}
		labels = append(labels, sharedLabel{name, a.value, true})
	}
	added := slices.DeleteFunc(keepLast(labels[first:]), func(l sharedLabel) bool { return l.value == "" })
	return append(labels[:first+len(added)],
		sharedLabel{scopePrefix + "name", s.name, true},
		sharedLabel{scopePrefix + "version", s.version, true},
		sharedLabel{scopePrefix + "schema_url", s.schemaURL, true}), nil
}

// labelSpan returns the bytes of the label with the given name in a sorted key. If there is no such
// label, the span is empty and at the position where it belongs.
func labelSpan(key []byte, name string) span {
	from := 0
	for {
		n, _, rest, ok := model.NextKeyLabel(key[from:])
		to := len(key) - len(rest)
		switch {
		case !ok || string(n) > name:
			return span{from, from}
		case string(n) == name:
			return span{from, to}
		}
		from = to
	}
}
