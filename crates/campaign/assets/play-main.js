// The game's page: playback, keys and buttons, and the calls to the server, which has the moves and the rules.

const SPEEDS = [1, 2, 4, 16, 64, 0.5];
/** Milliseconds in which the slowest ordinary message crosses the stage at speed 1. */
const FLIGHT_MILLIS = 1200;
/** Maximum milliseconds between two steps at speed 1 while no message flies. */
const IDLE_MILLIS = 700;
const NOTICE_MILLIS = 5000;
/** The keys whose buttons may be clicked in quick succession. After any other, the pointer is on another button. */
const REPEATABLE_KEYS = ['b', 'ArrowLeft', 'ArrowRight', ' ', 'f', '[', ']', 'u', 'i', 'n', 'm'];

/** The fragment of the address: the token, and then what the page shows. */
const [TOKEN] = location.hash.slice(1).split('&');

/** @param {string} name */
function part(name) { return /** @type {HTMLElement} */ (document.getElementById(name)); }

/**
 * Sends a `PageCommand` to the server and returns the response. A refusal is thrown.
 * @param {number} level
 * @param {object} command
 */
async function callServer(level, command) {
  const request = { method: 'POST', headers: { 'Seedfast-Token': TOKEN }, body: JSON.stringify({ level, ...command }) };
  const response = await fetch('/api', request).catch(() => null);
  if (!response) throw new Error('the server has ended; run `play` again and open its new address');
  const answer = response.ok ? await response.json() : { refused: await response.text() };
  if (answer.refused) throw new Error(answer.refused);
  return answer;
}

class GamePage {
  level = 0;
  speed = SPEEDS[0];
  isPlaying = false;
  hintsAsked = 0;
  /** @type {Selected} */
  selected = {};
  /** Inputs are handled in order, each after the server has answered the one before. Time stands still meanwhile. */
  queue = Promise.resolve();
  waiting = 0;
  lastFrame = 0;
  frameRequest = 0;
  noticeTimer = 0;
  darkScheme = matchMedia('(prefers-color-scheme: dark)');
  slider = /** @type {HTMLInputElement} */ (part('time'));
  dialog = /** @type {HTMLDialogElement} */ (part('dialog'));
  inspector = /** @type {HTMLDetailsElement} */ (part('inspector'));
  canvas = /** @type {HTMLCanvasElement} */ (part('diagram'));
  stage = new Stage(part('cluster'), (selected) => this.enqueue(() => this.select(selected)));

  /**
   * @param {GameView} view
   * @param {number} level
   */
  constructor(view, level) {
    this.level = level;
    /** @type {Map<number, number>} The version that this page has last shown of each level. */
    this.versions = new Map([[level, view.version]]);
    this.model = new GameModel(view);
    this.history = new HistoryPainter(this.model, this.canvas);
    this.now = view.now;
    part('game').hidden = false;
    document.addEventListener('keydown', (event) => this.keyDown(event));
    document.addEventListener('keyup', (event) => { if (event.key === ' ' && !this.dialog.open) event.preventDefault(); });
    document.addEventListener('click', (event) => this.click(event));
    this.slider.oninput = () => {
      const time = this.slider.valueAsNumber;
      this.enqueue(() => this.stopAt(time));
    };
    this.canvas.onclick = ({ offsetX }) => this.enqueue(() => this.stopAt(Math.min(this.now, this.history.scale.timeAtX(offsetX))));
    this.inspector.ontoggle = () => this.enqueue(() => {});
    this.darkScheme.onchange = window.onresize = () => this.render();
    this.enqueue(() => {});
  }

  /** @param {() => unknown} input */
  enqueue(input) {
    this.waiting++;
    document.body.ariaBusy = 'true';
    this.queue = this.queue.then(async () => {
      try {
        await input();
        if (!this.model.covers(this.now)) await this.load({ command: 'view', now: this.now });
        if (this.waiting === 1) await this.inspect();
      } catch (error) {
        this.isPlaying = false;
        this.notify(/** @type {Error} */ (error).message);
      }
      document.body.ariaBusy = String(--this.waiting > 0);
      this.lastFrame = performance.now();
      this.render();
    });
  }

  /** @param {string} text */
  notify(text) {
    part('notice').textContent = text;
    clearTimeout(this.noticeTimer);
    this.noticeTimer = window.setTimeout(() => part('notice').replaceChildren(), NOTICE_MILLIS);
  }

  /**
   * Sends a command about the game on this page, whatever other pages have done.
   * @param {object} command
   */
  call(command, level = this.level) { return callServer(level, { version: this.versions.get(level), ...command }); }

  address() { return `${TOKEN}&level=${this.level + 1}&version=${this.model.view.version}&at=${this.now}`; }

  /**
   * Sends a command whose response is a new view.
   * @param {object} command
   */
  async load(command, level = this.level) {
    this.model = new GameModel(await this.call(command, level));
    this.history = new HistoryPainter(this.model, this.canvas);
    this.now = this.model.view.now;
    this.level = level;
    this.versions.set(level, this.model.view.version);
    writeAddress(this.address());
    this.notify('');
  }

  async inspect() {
    const { node } = this.selected;
    part('state').textContent = 'Pause to see it.';
    if (!this.inspector.open || this.isPlaying || node === undefined) return;
    const { states } = await this.call({ command: 'inspect', now: this.now });
    part('state').textContent = states[node] ?? 'The process is down, or does not describe its state.';
  }

  /** @param {KeyboardEvent} event */
  keyDown(event) {
    // Many layouts type brackets with AltGr or Option.
    const isShortcut = event.metaKey || ((event.ctrlKey || event.altKey) && !'[]'.includes(event.key));
    const input = this.inputOf(event.key.length === 1 ? event.key.toLowerCase() : event.key);
    if (!input || isShortcut || this.dialog.open) return;
    event.preventDefault();
    if (!event.repeat || (event.key.startsWith('Arrow') && !this.waiting)) this.enqueue(input);
  }

  /** @param {MouseEvent} event */
  click(event) {
    const button = /** @type {Element} */ (event.target).closest('button'), { key, move, time, level } = button?.dataset ?? {};
    // On a small screen, the moves for what was picked are below the fold.
    if (event.composedPath().includes(this.stage.root)) this.enqueue(() => part('controls').scrollIntoView({ block: 'nearest' }));
    if (event.detail > 1 && !REPEATABLE_KEYS.includes(key ?? '')) return;
    if (key) this.enqueue(() => this.inputOf(key)?.());
    if (move) this.enqueue(() => this.move(JSON.parse(move)));
    if (time) this.enqueue(() => this.stopAt(Number(time)));
    if (level) this.enqueue(() => this.openLevel(Number(level)));
  }

  /**
   * Returns what a key does.
   * @param {string} key
   * @returns {(() => unknown) | undefined}
   */
  inputOf(key) {
    switch (key) {
      case ' ': return () => this.togglePlaying();
      case 'ArrowRight': return () => this.stopAt(this.model.nextStop(this.now));
      case 'ArrowLeft': return () => this.stopAt(this.model.previousStop(this.now));
      case 'b': return () => this.stopAt(this.model.previousStop(this.now) - 2 * this.model.flight);
      case 'Home': return () => this.stopAt(this.model.view.start);
      case 'End': return () => this.stopAt(this.model.view.end);
      case 'f': return () => { this.speed = SPEEDS[(SPEEDS.indexOf(this.speed) + 1) % SPEEDS.length]; };
      case 'n': case 'l': case 'm': return () => this.selectNext(key);
      case 'Escape': return () => this.select({});
      case 'x': return () => this.model.cancellable(this.now).length && this.move({ kind: 'cancel-scheduled' });
      case 'u': return () => this.undo();
      case 'a': return () => this.startOver();
      case 'i': return () => this.hintsAsked++;
      case 'g': return () => this.openLevel((this.level + 1) % this.model.view.levels.length);
      case 'w': return () => this.save();
      case '?': return () => this.showDialog('Keys', definitions(GAME_KEYS));
    }
    if (/^\d$/.test(key)) return () => Number(key) < this.model.run.nodes && this.select({ node: Number(key) });
    return Object.values(MOVES).some((move) => move.key === key) ? () => this.moveByKey(key) : undefined;
  }

  togglePlaying() {
    const { start, end } = this.model.view;
    if (this.now >= end) this.now = start < end ? start : 0;
    this.isPlaying = !this.isPlaying;
  }

  /** @param {number} time */
  stopAt(time) {
    this.isPlaying = false;
    this.now = Math.round(Math.max(0, Math.min(time, this.model.view.end)));
  }

  /** @param {Selected} selected */
  select(selected) {
    this.selected = selected;
    // The message would arrive while the player decides.
    if (selected.message !== undefined) this.isPlaying = false;
    part('spoken').textContent = this.model.subject(selected);
  }

  /** @param {'n' | 'l' | 'm'} what A node, a link or a message. */
  selectNext(what) {
    const { model, selected: { node, peer, message } } = this;
    const after = (/** @type {number[]} */ all, current = -1) => all.find((other) => other > current) ?? all[0];
    if (what === 'n') return this.select({ node: after(model.endpoints, node) });
    if (what === 'l') return this.select({ node: node ?? 0, peer: after(model.peers(node ?? 0), peer) });
    const packets = model.packets(this.now).filter(({ state }) => state === 'flies' || state === 'held');
    if (!packets.length) throw new Error('no message is in flight; play or step until one is sent');
    return this.select({ message: after(packets.map((packet) => packet.id), message) });
  }

  /** @param {string} key */
  async moveByKey(key) {
    const kind = movesFor(this.model, this.now, this.selected).find((kind) => MOVES[kind].key === key);
    if (this.now >= this.model.view.end) throw new Error('the run is over; rewind to make another move');
    if (!kind) throw new Error('that move does not apply here; select a node (N), a link (L) or a message (M)');
    await this.move({ kind, ...this.selected });
  }

  /** @param {PlayerMove} action */
  async move(action) {
    await this.load({ command: 'move', now: this.now, action });
    part('spoken').textContent = `${MOVES[action.kind].label} ${this.model.subject(action)}`;
  }

  async undo() {
    const { undo } = this.model.view;
    this.isPlaying = false;
    if (undo) await this.load({ command: 'view', ...undo });
  }

  async startOver() {
    this.isPlaying = false;
    await this.load({ command: 'take-back', kept: 0, now: this.model.view.start });
  }

  /** @param {number} level */
  async openLevel(level) {
    await this.load({ command: 'view' }, level);
    Object.assign(this, { isPlaying: false, selected: {}, hintsAsked: 0 });
  }

  async save() {
    /** @type {{lines: string[][]}} */
    const { lines } = await this.call({ command: 'save' });
    this.showDialog('Saved as a bundle', definitions(lines.map(([label, text]) => [label, element('code', {}, text)])));
  }

  /**
   * @param {string} title
   * @param {Node} content
   */
  showDialog(title, content) {
    const quit = async () => {
      this.dialog.close();
      await callServer(this.level, { command: 'quit' });
      part('game').hidden = true;
      this.selected = {};
      clearTimeout(this.noticeTimer);
      part('notice').textContent = 'The game has ended. You can close this page.';
    };
    this.isPlaying = false;
    this.dialog.ariaLabel = title;
    this.dialog.replaceChildren(element('h2', {}, title), content, buttonRow(
      element('button', { class: 'primary', onclick: () => this.dialog.close() }, 'Close'),
      element('button', { onclick: () => this.enqueue(quit) }, 'Quit the game')));
    this.dialog.showModal();
  }

  /** Advances the time by one frame. Periods in which nothing flies pass faster. */
  advance() {
    if (this.waiting) return;
    const { model, now } = this, frame = performance.now(), next = model.nextStop(now);
    // A hidden page gets no frames, and the game must not jump when it returns.
    const millis = Math.min(frame - this.lastFrame, 100) * this.speed;
    const isIdle = !model.packets(now).some(({ state }) => state === 'flies');
    const idle = millis * (next - model.previousStop(now + 1)) / (isIdle ? IDLE_MILLIS : 2 * FLIGHT_MILLIS);
    const step = Math.max(millis * model.flight / FLIGHT_MILLIS, Math.min(idle, next - now));
    this.lastFrame = frame;
    this.now = Math.min(Math.ceil(now + step), model.view.end);
    this.isPlaying = this.now < model.view.end;
    if (model.covers(this.now)) this.render(); else this.enqueue(() => {});
  }

  render() {
    const { model, now } = this, { view } = model, dark = this.darkScheme.matches;
    const { node, peer, message } = this.selected;
    if (message !== undefined && !model.packets(now).some((packet) => packet.id === message)) this.selected = {};
    document.documentElement.dataset.theme = dark ? 'dark' : 'light';
    update(part('levels'), ...view.levels.map((title, level) => view.levels.length > 1
      && element('button', { 'data-level': level, 'aria-current': level === this.level }, `${level + 1} · ${title}`)));
    update(part('title'), view.origin ? `${view.title}, ${view.origin}` : view.title);
    update(part('briefing'), view.briefing);
    update(part('hints'), ...hintsPanel(view.hints, this.hintsAsked));
    update(part('score'), ...scorePanel(model, now));
    update(part('caption'), now < view.end && model.caption(now));
    update(part('result'), ...now >= view.end ? resultPanel(model, this.level) : []);
    update(part('controls'), ...controlsPanel(model, now, this.selected));
    update(part('schedule'), ...schedulePanel(model, now));
    update(part('play'), this.isPlaying ? 'Pause' : 'Play');
    update(part('speed'), `${this.speed}×`);
    update(part('now'), clock(now, Math.min(1e6, model.flight / 10)));
    this.inspector.hidden = node === undefined || peer !== undefined || node >= model.run.nodes;
    Object.assign(this.slider, { max: view.end, value: now, ariaValueText: part('now').textContent });
    this.history.drawUpTo(now, dark);
    this.stage.draw(model, now, this.selected, dark);
    writeAddressSoon(this.address());
    cancelAnimationFrame(this.frameRequest);
    if (this.isPlaying) this.frameRequest = requestAnimationFrame(() => this.advance());
  }
}

/** Shows the game that the address names. */
async function openGame() {
  const asked = new URLSearchParams(location.hash.slice(1));
  const [level = 1, version, now] = ['level', 'version', 'at'].map((name) => numberIn(asked, name));
  const view = await callServer(level - 1, { command: 'view', version, now });
  Object.assign(window, { seedfast: new GamePage(view, level - 1) });
}

// The address of a server that was started again on the same port differs only in its fragment.
window.onhashchange = () => location.reload();
openGame().catch((error) => { part('notice').textContent = error.message; });
