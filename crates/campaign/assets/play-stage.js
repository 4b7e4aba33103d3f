// The stage: nodes on a ring, clients beside it, links, and messages in flight. Each of them is a button.

/** Above this number of endpoints, only links that are cut or selected are drawn. */
const MOST_LINKED = 10;

/**
 * Replaces the children of an element unless they are the same already, and keeps the focus at its place.
 * @param {HTMLElement} parent
 * @param {...(Node | string | false)} children
 */
function update(parent, ...children) {
  const next = element('div', {}, ...children.filter((child) => child !== false));
  if (next.innerHTML === parent.innerHTML) return;
  const focused = Array.from(parent.querySelectorAll('button')).findIndex((button) => button === document.activeElement);
  parent.replaceChildren(...next.childNodes);
  parent.querySelectorAll('button')[focused]?.focus({ preventScroll: true });
}

class Stage {
  /**
   * @param {HTMLElement} root
   * @param {(selected: Selected) => void} select
   */
  constructor(root, select) {
    this.root = root;
    this.select = select;
    /** @type {Map<string, HTMLElement>} The buttons by what they select. */
    this.buttons = new Map();
    /** @type {Set<string>} The buttons that the current frame has not drawn. */
    this.stale = new Set();
    /** @type {{x: number, y: number}[]} The centre of each endpoint. */
    this.places = [];
    /** The diameter of a node. */
    this.size = 0;
    /** @type {Selected} */
    this.selected = {};
  }

  /**
   * @param {GameModel} model
   * @param {number} now
   * @param {Selected} selected
   * @param {boolean} dark
   */
  draw(model, now, selected, dark) {
    this.selected = selected;
    this.stale = new Set(this.buttons.keys());
    this.arrange(model);
    for (const lane of model.endpoints) this.drawEndpoint(model, lane, model.statuses(now)[lane]);
    this.drawLinks(model, now);
    const styles = kindStyles(model.run, dark ? DARK : LIGHT);
    for (const packet of model.packets(now)) this.drawPacket(model, packet, styles[model.run.messages.kind[packet.index]]);
    for (const key of this.stale) {
      this.buttons.get(key)?.remove();
      this.buttons.delete(key);
    }
  }

  /**
   * Places the nodes on an ellipse, and the clients to its left, or below it on a narrow screen.
   * @param {GameModel} model
   */
  arrange(model) {
    const { clientWidth: width, clientHeight: height } = this.root, { nodes } = model.run;
    const clients = model.endpoints.slice(nodes), isWide = width > 1.3 * height;
    const size = this.size = Math.max(30, Math.min(84, Math.min(width, height) * Math.min(0.18, 1.5 / nodes)));
    this.root.style.setProperty('--size', `${size}px`);
    this.root.classList.toggle('crowded', clients.length > 4);
    const left = clients.length && isWide ? width * 0.16 : 0, below = clients.length && !isWide ? size * 0.6 : 0;
    const top = size / 2 + 26, bottom = height - below - size / 2 - (model.run.head.names.length ? 60 : 40);
    const angles = Array.from({ length: nodes }, (_, node) => 2 * Math.PI * (nodes === 2 ? node - 0.5 : node) / nodes);
    const radiusY = (bottom - top) / (nodes < 3 ? 2 : 1 - Math.min(...angles.map(Math.cos)));
    const radiusX = Math.min((width - left - size) / 2 - 14, radiusY * 1.7);
    this.places = angles.map((angle) => ({ x: (left + width) / 2 + radiusX * Math.sin(angle), y: top + radiusY * (1 - Math.cos(angle)) }));
    clients.forEach((lane, place) => {
      const part = (place + 0.5) / clients.length;
      this.places[lane] = isWide ? { x: left / 2, y: 90 + (height - 100) * part } : { x: width * part, y: height - size * 0.42 };
    });
  }

  /**
   * Returns the button that selects something, with its centre at a place.
   * @param {Selected} target
   * @param {(string | false | undefined)[]} classes
   * @param {{x: number, y: number}} place
   */
  button(target, classes, { x, y }) {
    const keyOf = (/** @type {Selected} */ { node, peer, message }) => `${[node, peer].sort()} ${message}`;
    const key = keyOf(target);
    let button = this.buttons.get(key);
    if (!button) {
      // A moving message has left the pointer before a click is complete.
      const select = () => this.select(target);
      button = /** @type {HTMLElement} */ (element('button', { onclick: select, onpointerdown: target.message === undefined ? null : select }));
      // Links and messages have keys of their own; as stops of the Tab key there would be too many.
      if (classes[0] !== 'endpoint') button.tabIndex = -1;
      this.buttons.set(key, this.root.appendChild(button));
    }
    this.stale.delete(key);
    button.className = classes.filter(Boolean).join(' ');
    button.ariaPressed = String(key === keyOf(this.selected));
    button.style.translate = `calc(${x.toFixed(1)}px - 50%) calc(${y.toFixed(1)}px - 50%)`;
    return button;
  }

  /**
   * @param {GameModel} model
   * @param {number} node
   * @param {EndpointStatus} status
   */
  drawEndpoint(model, node, { role, faults, warnings, notes }) {
    const tags = [...notes.map((text) => element('span', {}, text)), ...warnings.map((text) => element('span', { class: 'warn' }, text))];
    update(this.button({ node }, ['endpoint', role, ...faults], this.places[node]),
      element('b', {}, model.name(node)), element('small', {}, role), element('span', { class: 'tags' }, ...tags));
  }

  /**
   * @param {GameModel} model
   * @param {number} now
   */
  drawLinks(model, now) {
    const cuts = new Set(model.outages(now).map(({ node, peer }) => `${node} ${peer}`));
    for (const node of model.endpoints) {
      for (const peer of model.peers(node).filter((other) => other > node)) {
        const isCut = cuts.has(`${node} ${peer}`), isRemote = peer >= model.run.nodes;
        const isCrowded = (isRemote ? model.endpoints.length : model.run.nodes) > MOST_LINKED;
        if (isCrowded && !isCut && this.selected.node !== node && this.selected.node !== peer) continue;
        const a = this.places[node], b = this.places[peer];
        const link = this.button({ node, peer }, ['link', isCut && 'cut', isRemote && 'remote'], { x: (a.x + b.x) / 2, y: (a.y + b.y) / 2 });
        link.ariaLabel = `Link ${model.subject({ node, peer })}${isCut ? ', cut' : ''}`;
        link.style.width = `${Math.hypot(b.x - a.x, b.y - a.y)}px`;
        link.style.rotate = `${Math.atan2(b.y - a.y, b.x - a.x)}rad`;
      }
    }
  }

  /**
   * @param {GameModel} model
   * @param {Packet} packet
   * @param {{colour: string, quiet?: boolean}} style
   */
  drawPacket(model, { id, index, from, to, progress, state }, style) {
    const a = this.places[from], b = this.places[to], label = model.label(index);
    if (!a || !b) return;
    const angle = Math.atan2(b.y - a.y, b.x - a.x), margin = this.size * 0.7;
    // Messages keep to the right, so that the two directions do not cover each other.
    const along = margin + (Math.hypot(b.x - a.x, b.y - a.y) - 2 * margin) * progress, aside = 10;
    const place = { x: a.x + along * Math.cos(angle) - aside * Math.sin(angle), y: a.y + along * Math.sin(angle) + aside * Math.cos(angle) };
    const isQuiet = style.quiet || label === 'ack' || state === 'queued';
    const button = this.button({ message: id }, ['packet', isQuiet && 'quiet', state === 'held' ? 'waits' : state], place);
    button.style.setProperty('--hue', style.colour);
    button.style.setProperty('--heading', `${angle}rad`);
    update(button, element('i'), state === 'held' ? `${label} (held)` : label);
  }
}
