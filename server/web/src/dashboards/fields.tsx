import { createContext, type JSX } from 'preact'
import { useContext, useState } from 'preact/hooks'
import type { Unit } from '../format'
import { parseQuantity } from '../quantity'
import { Understood } from '../understood'

interface Props {
  label: string
  value: string | undefined
  set: (value: string) => void
  size?: number
  placeholder?: string
  list?: readonly string[] // what else may stand there
}

/** A field that applies its text on Enter or blur. */
export function Field({ label, value = '', set, size = 12, placeholder = '', list }: Props): JSX.Element {
  const id = list ? `list-${label.replace(/\W/g, '')}` : undefined
  const [typed, setTyped] = useState<string | null>(null) // survives the renders that live data causes
  return <label><span class="what">{label}</span>
    <input type="text" size={size} placeholder={placeholder} value={typed ?? value} autocomplete="off"
      onInput={e => setTyped(e.currentTarget.value)} onChange={e => {
        setTyped(null)
        set(e.currentTarget.value)
      }} {...id ? { list: id } : {}} />
    {list && <datalist id={id}>{list.map(x => <option key={x} value={x} />)}</datalist>}
  </label>
}

/** The unit of the values of the panel or the override that is being edited. */
export const ValueUnit = createContext<Unit>('')

interface NumberProps extends Pick<Props, 'label' | 'size' | 'placeholder'> {
  value: number | undefined
  set: (value: number | undefined) => void
  integer?: boolean // it is a count, and not a value in the ValueUnit
}

/** A Field for a number, which can have a unit. Invalid text stays in the field with an error, and is not applied. */
export function NumberField({ label, value, set, size = 12, placeholder = '', integer = false }: NumberProps): JSX.Element {
  const unit = useContext(ValueUnit)
  const [typed, setTyped] = useState<string | null>(null)
  const text = typed ?? String(value ?? '')
  const parse = (input: string): number | undefined => integer && !/^\d+$/.test(input.trim()) ? undefined : parseQuantity(input, integer ? '' : unit).value
  const isValid = (input: string): boolean => input.trim() === '' || parse(input) !== undefined
  const apply = (input: string): void => {
    if (!isValid(input)) return
    setTyped(null)
    set(parse(input))
  }
  return <label><span class="what">{label}</span>
    <input size={size} placeholder={placeholder} value={text} autocomplete="off" aria-invalid={!isValid(text)} onInput={e => setTyped(e.currentTarget.value)} onChange={e => apply(e.currentTarget.value)} />
    {integer ? !isValid(text) && <small class="understood error" role="status">Enter a whole number.</small> : <Understood text={text} unit={unit} />}
  </label>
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
