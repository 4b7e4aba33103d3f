// The recent past of a game as the space-time diagram of `show`, with the present at its right edge.

const HISTORY_GUTTER = 34, HISTORY_AHEAD = 16;

class HistoryPainter extends Painter {
  /**
   * @param {GameModel} model
   * @param {HTMLCanvasElement} canvas
   */
  constructor(model, canvas) {
    super(model.run, canvas);
    this.model = model;
    this.filter = newFilter(model.run);
    applyFilter(model.run, this.filter);
    this.scale = new Scale(model.run);
    // On a fast network, true time would leave either the messages or the timers invisible.
    this.scale.mode = model.flight >= 5e6 ? 'time' : 'folded';
    this.scale.zoom = this.scale.mode === 'time' ? 46e3 / model.flight : 6;
    this.scale.lay(this.filter.shown);

    const order = model.endpoints, height = Math.max(16, Math.floor(138 / order.length));
    const lanes = Array.from({ length: model.run.lanes }, (_, lane) => {
      const y = AXIS + order.indexOf(lane) * height;
      return { y, height, middle: y + height / 2, hidden: !order.includes(lane), isNode: lane < model.run.nodes };
    });
    const bottom = AXIS + order.length * height;
    this.layout = { lanes, order, bottom, height: bottom + 4 };
  }

  /**
   * @param {number} now
   * @param {boolean} dark
   */
  drawUpTo(now, dark) {
    const { scale, filter, layout, context } = this, colours = dark ? DARK : LIGHT;
    scale.width = this.canvas.parentElement.clientWidth;
    scale.left = Math.max(-(HISTORY_GUTTER + 24) / scale.zoom, scale.placeOfTime(now) - (scale.width - HISTORY_AHEAD) / scale.zoom);
    this.draw({ scale, filter, layout, dark, selected: -1, past: null });

    const present = scale.xOfTime(now);
    context.fillStyle = colours.paper;
    context.fillRect(present, 0, scale.width, layout.height);
    context.fillRect(0, 0, HISTORY_GUTTER, layout.height);
    context.lineWidth = 1;
    context.strokeStyle = colours.rule;
    for (const lane of layout.order) {
      const { middle } = layout.lanes[lane];
      this.line(present, middle, scale.width, middle);
      this.text(this.model.name(lane), 10, middle + 4, colours.soft);
    }
    context.fillStyle = colours.select;
    context.fillRect(present, AXIS - 6, 2, layout.height);
    if (now >= this.model.view.end) super.violation(true);
  }

  /** The lanes are too close for labels on arrows. */
  hasLabel() { return false; }

  /**
   * Leaves out the texts on lanes that are too narrow for them.
   * @param {string} words
   * @param {number} room
   */
  fitted(words, room) { return this.layout.lanes[0].height < 30 ? '' : super.fitted(words, room); }

  /** The panel lists the faults, so they need no rows here. */
  faults() {}

  /** `drawUpTo` marks a violation once it has happened. */
  violation() {}
}
