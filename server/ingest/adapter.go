package ingest

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/prometheus/prometheus/model/labels"
)

// adapterSample is the JSON message of prometheus-kafka-adapter.
type adapterSample struct {
	Timestamp *time.Time        `json:"timestamp"`
	Value     json.RawMessage   `json:"value"` // The adapter writes a string. A number is accepted too.
	Name      string            `json:"name"`
	Labels    map[string]string `json:"labels"`
}

// StoreAdapterJSON stores one sample in the JSON format of prometheus-kafka-adapter. If it has no
// timestamp, it gets defaultTS, in milliseconds.
func (r *Request) StoreAdapterJSON(body []byte, defaultTS int64) error {
	if len(body) > maxTextLine {
		return errLongLine(maxTextLine)
	}
	r.budget.decoded = int64(len(body))
	if err := r.Reserve(lineMemoryPerByte * r.budget.decoded); err != nil {
		return err
	}
	ls, t, v, err := parseAdapterSample(body, defaultTS)
	if err != nil {
		r.h.metrics.malformed.Inc()
		return fmt.Errorf("%w: %w", ErrMalformed, err)
	}
	// Pipelines add fields such as @version. Only a sample without labels probably has them in such a field.
	unknown := checkFields(body, adapterFields)
	if unknown != nil {
		r.h.metrics.malformed.Inc()
		if unknown = fmt.Errorf(`%w: %w; remove it, or move it to "labels"`, ErrMalformed, unknown); len(ls) == 1 {
			return unknown
		}
	}

	out := r.newTextBatch()
	defer r.h.release(out.d)
	if ok, err := out.begin(ls); !ok {
		return errors.Join(err, r.rejections())
	}
	out.d.add(t, math.Float64bits(v), 0)
	out.closeSeries()
	return errors.Join(out.flush(), r.rejections(), unknown)
}

func parseAdapterSample(body []byte, defaultTS int64) (ls []labels.Label, t int64, v float64, err error) {
	if !utf8.Valid(body) { // The JSON decoder would silently replace the invalid bytes.
		return ls, 0, 0, errors.New("the message is not valid UTF-8; expected JSON, not Avro")
	}
	var s adapterSample
	if err := json.Unmarshal(body, &s); err != nil {
		return ls, 0, 0, fmt.Errorf(`%w; expected an object with "name", "labels", "value" and an RFC 3339 "timestamp"`, err)
	}
	if v, err = strconv.ParseFloat(strings.Trim(string(s.Value), `"`), 64); err != nil {
		return ls, 0, 0, fmt.Errorf(`"value" must be a number, but is %.100q`, s.Value)
	}
	if t = defaultTS; s.Timestamp != nil {
		t = s.Timestamp.UnixMilli()
	}
	if s.Labels == nil {
		s.Labels = map[string]string{}
	}
	if name := s.Labels[metricName]; name == "" {
		s.Labels[metricName] = s.Name
	} else if s.Name != "" && s.Name != name {
		return ls, 0, 0, fmt.Errorf(`"name" is %.100q, but the label __name__ is %.100q; send only one of them`, s.Name, name)
	}
	return labelsOfMap(s.Labels), t, v, nil
}

var adapterFields = jsonNames[adapterSample]()

// jsonNames returns the JSON keys of the struct T.
func jsonNames[T any]() (names []string) {
	for f := range reflect.TypeFor[T]().Fields() {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		names = append(names, name)
	}
	return names
}

// checkFields rejects a JSON object with a key that is not in names. If such a key has labels,
// ignoring it would merge series. Unlike a json.Decoder, checkFields does not copy the object.
func checkFields(object []byte, names []string) error {
	var text []byte // the last string
	for i, depth := 0, 0; i < len(object); i++ {
		switch object[i] {
		case '{':
			depth++
		case '}':
			depth--
		case '"':
			start := i + 1
			for i = start; i < len(object) && object[i] != '"'; i++ {
				if object[i] == '\\' {
					i++
				}
			}
			text = object[start:min(i, len(object))]
		case ':':
			if depth == 1 && !slices.ContainsFunc(names, func(name string) bool { return strings.EqualFold(name, view(text)) }) {
				return fmt.Errorf("unknown field %.100q", text)
			}
		}
	}
	return nil
}
