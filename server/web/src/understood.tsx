import type { JSX } from 'preact'
import { duration, exact, short, type Unit } from './format'
import { parseQuantity, typedSeconds } from './quantity'

const Remark = ({ text, isError }: { text: string, isError: boolean }): JSX.Element =>
  <small class={isError && text !== '' ? 'understood error' : 'understood'} aria-live="polite">{text}</small>

/** Shows how the text of a numeric field was understood, or why it is invalid. It shows nothing for a plain number without a unit. */
export function Understood({ text, unit }: { text: string, unit: Unit }): JSX.Element {
  const { value, error } = parseQuantity(text, unit)
  const forms = value === undefined ? [] : [exact(value), ...unit === '' ? [] : [short(value, unit)]]
  const others = [...new Set(forms)].filter(form => form.replace(' ', '') !== text.replaceAll(' ', ''))
  return <Remark text={text.trim() === '' ? '' : error ?? others.map(form => `= ${form}`).join(' ')} isError={error !== undefined} />
}

/** Is Understood for a duration, which it shows in the syntax of PromQL. */
export function UnderstoodDuration({ text }: { text: string }): JSX.Element {
  const length = typedSeconds(text)
  const form = length === null ? 'Enter a duration such as 30s, 5m or 1h.' : `= ${duration(length)}`
  const isObvious = text.trim() === '' || length !== null && /^(\d+[a-z]s?)+$/.test(text.trim())
  return <Remark text={isObvious ? '' : form} isError={length === null} />
}
