package scrapepage

import (
	"sync"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/textparse"
	"github.com/prometheus/prometheus/scrape"
)

// metadataScrapes is the number of scrapes for which the metadata of a family remains after it has disappeared.
const metadataScrapes = 10

// comment is a HELP, TYPE or UNIT entry.
type comment struct {
	kind         textparse.Entry
	family, text string
}

// Metadata has the types, help texts and units of a target's metric families. It implements scrape.MetricMetadataStore.
type Metadata struct {
	mu struct {
		sync.Mutex
		families map[string]*family
		size     int // of the types, help texts and units, in bytes
	}
}

type family struct {
	metricType, help, unit string
	scrape                 uint64 // number of the last scrape that had it
}

func (f *family) describe(name string) scrape.MetricMetadata {
	return scrape.MetricMetadata{MetricFamily: name, Type: commonmodel.MetricType(f.metricType), Help: f.help, Unit: f.unit}
}

// update applies the comments of the scrape with a number, and returns the memory of all families in bytes.
func (m *Metadata) update(comments []comment, number uint64) (memory int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.mu.families == nil {
		m.mu.families = map[string]*family{}
	}
	var f *family
	for i, c := range comments {
		if i == 0 || c.family != comments[i-1].family {
			f = m.familyLocked(c.family)
		}
		f.scrape = number
		field := &f.help
		switch c.kind {
		case textparse.EntryType:
			field = &f.metricType
		case textparse.EntryUnit:
			field = &f.unit
		}
		*field = c.text
	}
	m.mu.size = 0
	for name, f := range m.mu.families {
		if number-f.scrape > metadataScrapes {
			delete(m.mu.families, name)
			continue
		}
		m.mu.size += len(f.metricType) + len(f.help) + len(f.unit)
		memory += familyBytes + int64(len(name))
	}
	return memory + int64(m.mu.size)
}

func (m *Metadata) familyLocked(name string) *family {
	f := m.mu.families[name]
	if f == nil {
		f = &family{metricType: string(commonmodel.MetricTypeUnknown)}
		m.mu.families[name] = f
	}
	return f
}

func (m *Metadata) clear() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.families = nil
	m.mu.size = 0
}

// ListMetadata returns all families in any order.
func (m *Metadata) ListMetadata() []scrape.MetricMetadata {
	m.mu.Lock()
	defer m.mu.Unlock()
	list := make([]scrape.MetricMetadata, 0, len(m.mu.families))
	for name, f := range m.mu.families {
		list = append(list, f.describe(name))
	}
	return list
}

// GetMetadata returns the family with a name.
func (m *Metadata) GetMetadata(name string) (scrape.MetricMetadata, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	f := m.mu.families[name]
	if f == nil {
		return scrape.MetricMetadata{}, false
	}
	return f.describe(name), true
}

// SizeMetadata returns the total length of the types, help texts and units.
func (m *Metadata) SizeMetadata() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.mu.size
}

// LengthMetadata returns the number of families.
func (m *Metadata) LengthMetadata() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.mu.families)
}
