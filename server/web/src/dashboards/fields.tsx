import { createContext, type JSX } from 'preact'
import { useContext, useLayoutEffect, useState } from 'preact/hooks'
import type { Unit } from '../format'
import { parseQuantity } from '../quantity'
import { Understood } from '../understood'

/** Returns why a text is invalid, or '' if it is valid. */
type Validate = (text: string) => string

interface Props {
  label: string
  value: string | undefined
  set: (value: string) => void
  check?: Validate
  size?: number
  placeholder?: string
  list?: readonly string[] // suggestions
}

interface Typed {
  error: string
  input: { value: string, 'aria-invalid': boolean, onInput: (e: { currentTarget: { value: string } }) => void, onChange: (e: { currentTarget: { value: string } }) => void }
}

/** Holds the text of a field until Enter or blur applies it, because live data causes renders in between. Invalid text is not applied, and stays. */
function useTyped(value: string, set: (text: string) => void, check: Validate = () => ''): Typed {
  const [typed, setTyped] = useState<string | null>(null)
  const error = typed === null || typed === value ? '' : check(typed)
  useLayoutEffect(() => { // such as after Undo
    if (error !== '') setTyped(null)
  }, [value])

  const apply = (text: string): void => {
    if (text !== value && check(text) !== '') return
    setTyped(null)
    set(text)
  }
  return { error, input: { value: typed ?? value, 'aria-invalid': error !== '', onInput: e => setTyped(e.currentTarget.value), onChange: e => apply(e.currentTarget.value) } }
}

const invalidFields = ':is(.edit, .editbar) [aria-invalid=true]'

/** Shows the first field of the editor that has invalid text, and returns its label. It returns null if all are valid. */
export function focusInvalidField(): string | null {
  const field = document.querySelector<HTMLElement>(invalidFields)
  if (!field) return null
  field.closest('details')?.setAttribute('open', '')
  field.focus()
  return field.closest('label')?.querySelector('.what')?.textContent ?? ''
}

/** Reports whether a field of the editor can have text that is not in the draft yet. */
export const hasPendingInput = (): boolean =>
  document.querySelector(`${invalidFields}, :is(.edit, .editbar) :is(input:not([type=checkbox]), textarea, [contenteditable]):focus`) !== null

const FieldError = ({ text }: { text: string }): JSX.Element | null => text === '' ? null : <small class="understood error" role="status">{text}</small>

/** A field that applies its text on Enter or blur. */
export function Field({ label, value = '', set, check, size = 12, placeholder = '', list }: Props): JSX.Element {
  const id = list ? `list-${label.replace(/\W/g, '')}` : undefined
  const { input, error } = useTyped(value, set, check)
  return <label><span class="what">{label}</span>
    <input type="text" size={size} placeholder={placeholder} autocomplete="off" {...input} {...id ? { list: id } : {}} />
    {list && <datalist id={id}>{list.map(x => <option key={x} value={x} />)}</datalist>}
    <FieldError text={error} />
  </label>
}

/** A Field for several lines. */
export function TextArea({ label, value = '', set }: Pick<Props, 'label' | 'value' | 'set'>): JSX.Element {
  return <label><span class="what">{label}</span><textarea rows={8} {...useTyped(value, set).input} /></label>
}

/** Accepts a duration in the syntax of Prometheus, or nothing. */
export const checkDuration: Validate = text => /^(0|(\d+y)?(\d+w)?(\d+d)?(\d+h)?(\d+m)?(\d+s)?(\d+ms)?)$/.test(text) ? '' : 'Enter a duration such as 30s, 5m or 1h.'

/** Accepts a duration, a start such as now/d, or nothing. */
export const checkRange: Validate = text =>
  checkDuration(text) === '' || /^now(-[1-9]\d{0,3}[smhdwMy](\/[smhdwMy])?|\/[smhdwMy])$/.test(text) ? '' : 'Enter a duration such as 6h, or a start such as now/d.'

/** The unit of the values of the panel or the override that is being edited. */
export const ValueUnit = createContext<Unit>('')

interface NumberProps extends Pick<Props, 'label' | 'size' | 'placeholder'> {
  value: number | undefined
  set: (value: number | undefined) => void
}

/** A Field for a value in the ValueUnit. The user can type it with a unit. */
export function NumberField({ label, value, set, size = 12, placeholder = '' }: NumberProps): JSX.Element {
  const unit = useContext(ValueUnit)
  const check: Validate = text => text.trim() === '' ? '' : parseQuantity(text, unit).error ?? ''
  const { input } = useTyped(String(value ?? ''), text => set(parseQuantity(text, unit).value), check)
  return <label><span class="what">{label}</span>
    <input size={size} placeholder={placeholder} autocomplete="off" {...input} />
    <Understood text={input.value} unit={unit} />
  </label>
}

/** A Field for a whole number between two limits. */
export function IntegerField({ value, set, min, max, ...props }: NumberProps & { min: number, max: number }): JSX.Element {
  const check: Validate = text => text.trim() === '' || /^\s*\d+\s*$/.test(text) && Number(text) >= min && Number(text) <= max ? '' : `Enter a whole number from ${min} to ${max}.`
  return <Field {...props} value={String(value ?? '')} check={check} set={text => set(text.trim() === '' ? undefined : Number(text))} />
}

/** A choice of words; '' is what holds without one. */
export function Pick<T extends string>({ label, value, of, set, none }: { label: string, value: T | undefined, of: readonly T[], set: (value: T | '') => void, none?: string }): JSX.Element {
  return <label><span class="what">{label}</span>
    <select value={value ?? ''} onChange={e => set(e.currentTarget.value as T | '')}>
      {none !== undefined && <option value="">{none}</option>}
      {of.map(x => <option key={x} value={x}>{x}</option>)}
    </select>
  </label>
}

export function Check({ label, value = false, set }: { label: string, value: boolean | undefined, set: (value: boolean) => void }): JSX.Element {
  return <label class="check"><input type="checkbox" checked={value} onChange={e => set(e.currentTarget.checked)} /> {label}</label>
}
