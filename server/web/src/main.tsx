import { render } from 'preact'
import { App } from './app'
import { apply, preferences } from './preferences'
import { Session } from './session'
import './style.css'

const session = new Session()
void session.check() // first, because every view waits for the response
apply(preferences())
render(<App session={session} />, document.body)
