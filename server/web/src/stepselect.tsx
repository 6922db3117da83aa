import type { JSX } from 'preact'
import { duration } from './format'
import { stepOf, stepsFor, type Span } from './span'

/** Selects the step of range queries. `step` is the step in effect, or null if it is automatic. */
export function StepSelect({ span, step, choose }: { span: Span, step: number | null, choose: (step: number | null) => void }): JSX.Element {
  const all = [...new Set([...stepsFor(span), ...step === null ? [] : [step]])].sort((a, b) => a - b)
  return <select aria-label="Step" value={String(step ?? 0)} onChange={e => choose(Number(e.currentTarget.value) || null)}>
    <option value="0">Step: auto ({duration(stepOf(span))})</option>
    {all.map(s => <option key={s} value={String(s)}>Step: {duration(s)}</option>)}
  </select>
}
