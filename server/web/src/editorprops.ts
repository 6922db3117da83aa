import { createContext } from 'preact'

/** The names of the variables that the queries of a view can use, without the dollar sign. */
export const VariableNames = createContext<readonly string[]>([])

/** The properties of a query editor. */
export interface EditorProps {
  label: string
  text: string
  error: string
  span: () => { start: number, end: number } // the time range in which autocompletion looks for names
  focus: boolean // take the focus and select the text when the editor appears
  runOnBlur?: boolean // so that the next action uses the text in the editor, even if it does not parse
  edit?: (text: string) => void // receives every edit, including those that do not parse; it must not change the text property
  run: (text: string, typing: boolean) => void
}

/** The state that CodeMirror takes over from the plain text field. */
export interface Draft { text: string, anchor: number, head: number, focused: boolean }

export const queryPlaceholder = 'Enter a PromQL query, such as rate(http_requests_total[5m])'
