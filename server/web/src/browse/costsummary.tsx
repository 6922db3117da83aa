import type { JSX } from 'preact'
import { exactProps } from '../copy'
import { short } from '../format'
import type { Cost } from './drops'

/** A cost by which metrics can be ranked. */
export interface Measure { name: string, title: string, of: (c: Cost) => number, text: (n: number) => string }

const count = (n: number): string => n.toLocaleString('en')

export const measures: [Measure, ...Measure[]] = [
  { name: 'series', title: 'Active series', of: c => c.series, text: count },
  { name: 'samples', title: 'Samples per day', of: c => c.estimatedSamplesPerDay, text: count },
  { name: 'bytes', title: 'Disk space', of: c => c.estimatedBytes, text: n => n === 0 ? '0 B' : short(n, 'bytes') },
]

/** Returns the style of an element with the class "share", whose bar shows a part of a total. */
export const shareStyle = (part: number, total: number): Record<string, string> => ({ '--share': `${total > 0 ? 100 * part / total : 0}%` })

interface Props {
  total: Cost
  unused: Cost | null // null if information is missing
  unusedWord: string
  ranked: Measure
  rank: (m: Measure) => void
}

/** Shows the total of each cost and its unused part. Selecting a cost ranks the metrics by it. */
export function CostSummary({ total, unused, unusedWord, ranked, rank }: Props): JSX.Element {
  const unusedText = (m: Measure): string => {
    if (m.of(total) === 0) return m.name === 'bytes' ? 'No samples have been flushed yet' : 'None'
    return unused ? `${m.text(m.of(unused))} ${unusedWord} (${short(m.of(unused) / m.of(total), 'ratio')})` : 'Unused part unknown'
  }
  return <div class="cost-summary" role="group" aria-label="Rank metrics by">
    {measures.map(m => <button key={m.name} aria-pressed={m === ranked} onClick={() => rank(m)}>
      <span>{m.title}</span>
      <b {...exactProps(m.of(total))}>{m.text(m.of(total))}</b>
      <span class="share" style={shareStyle(unused ? m.of(unused) : 0, m.of(total))}>
        {unusedText(m)}
      </span>
    </button>)}
  </div>
}
