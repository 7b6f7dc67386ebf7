"""HTML and SVG elements of reports, with escaped text."""

from collections.abc import Collection, Iterable, Sequence
from html import escape

from kactors.evidence.verdict import Judgement

#: Units from the left to the right of a drawing; it is stretched to the page's width.
WIDTH = 1000.0
#: The mark and the CSS class of each verdict.
VERDICT_MARKS = {"held": ("✓", "good"), "violated": ("✗", "bad"), "inconclusive": ("○", "unsure")}


def tag(name: str, content: str = "", /, *, title: str = "", **attributes: object) -> str:
    """Return an element.

    Args:
        content: the markup inside; callers must escape text.
        title: the tooltip.
        attributes: the attributes; ``_`` becomes ``-``, and is removed at the end of names. Numbers
            are rounded.
    """
    written = "".join(
        f' {attribute.rstrip("_").replace("_", "-")}="{_attribute_text(value)}"'
        for attribute, value in attributes.items()
        if value not in ("", None)
    )
    if title and name in {"rect", "path", "g", "line"}:
        content = f"<title>{escape(title)}</title>{content}"
    elif title:
        written += f' title="{escape(title)}"'
    return f"<{name}{written}>{content}</{name}>"


def _attribute_text(value: object) -> str:
    if isinstance(value, float):
        return f"{value:.2f}".rstrip("0").rstrip(".")
    return escape(str(value))


def rect(left: float, right: float, top: float, bottom: float, look: str, title: str = "") -> str:
    """Return a rectangle with a minimum width; ``look`` is its CSS class."""
    width = max(right - left, 2.0)
    left = min(left, WIDTH - width)
    sizes = {"x": left, "y": float(top), "width": width, "height": float(bottom - top)}
    return tag("rect", title=title, class_=look, **sizes)


def path(data: str, look: str) -> str:
    """Return a path; ``look`` is its CSS class."""
    return tag("path", d=data, class_=look)


def svg(height: float, shapes: Iterable[str]) -> str:
    """Return a drawing that is stretched to the size of the element around it."""
    box = f"0 0 {WIDTH:.0f} {height:.0f}"
    return tag("svg", "".join(shapes), viewBox=box, preserveAspectRatio="none", aria_hidden="true")


def plot(height: float, shapes: Iterable[str], texts: Iterable[str] = ()) -> str:
    """Return a chart that fills the available width, with labels that are not stretched."""
    content = svg(height, shapes) + "".join(texts)
    return tag("div", content, class_="plot", style=f"height:{height:.0f}px")


def row(name: str, drawn: str, *, details: str = "", look: str = "", title: str = "") -> str:
    """Return a chart with its name on the left.

    Args:
        drawn: the result of `plot`.
        details: the markup below the name, such as a legend.
        look: additional CSS classes.
        title: the tooltip of the name.
    """
    label = tag("b", escape(name), title=title) + details
    named = tag("div", label, class_="name")
    return tag("div", named + drawn, class_=f"row {look}".rstrip()) + "\n"


def text_at(
    x: float, top: float, text: str, look: str = "", *, before: bool = False, title: str = ""
) -> str:
    """Return a label in a chart.

    Args:
        x: the horizontal position.
        top: the distance from the top in pixels.
        look: additional CSS classes.
        before: whether the label ends at ``x``, instead of starting there.
        title: the tooltip.
    """
    share = x / WIDTH * 100
    position = f"right:{100 - share:.2f}%" if before else f"left:{share:.2f}%"
    return tag(
        "span",
        escape(text),
        title=title,
        class_=f"t {look}".rstrip(),
        style=f"{position};top:{top:g}px",
    )


def period_text(begin_s: float, end_s: float | None) -> str:
    """Return a period for a tooltip; None stands for the end of the run."""
    return f"{begin_s:.6g} s to " + ("the end of the run" if end_s is None else f"{end_s:.6g} s")


def key(look: str, text: str) -> str:
    """Return a legend entry."""
    return tag("span", tag("i", class_=look) + escape(text), class_="key")


def verdict_header(
    judgement: Judgement,
    title: str,
    details: str,
    answer: str = "",
    *,
    findings: Sequence[str] = (),
) -> str:
    """Return the head of a page: the verdict with a title, its remarks, and further markup.

    Args:
        answer: the result as one sentence, which stands right below the title.
        findings: the markup of a search's findings, which come before all else.
    """
    mark, look = VERDICT_MARKS[judgement.verdict]
    verdict = tag("span", f"{mark} {judgement.verdict}", class_="verdict")
    has_reason = judgement.reason and judgement.reason not in answer
    notes = [tag("b", escape(f"Inconclusive, because {judgement.reason}."))] if has_reason else []
    notes += [escape(f"{one.kind.capitalize()}: {one.with_id}") for one in judgement.remarks]
    notes += [escape(f"Accepted: {finding.with_id}") for finding in judgement.accepted_findings]
    listed = tag("ul", "".join(tag("li", note) for note in notes), class_="warnings")
    sentence = tag("p", escape(answer), class_="answer") if answer else ""
    found = tag("ol", "".join(findings), class_="violations") if findings else ""
    parts = (
        tag("h1", f"{verdict} {escape(title)}"),
        sentence,
        found,
        listed if notes else "",
        details,
    )
    return tag("header", "".join(parts), class_=look)


def table(headings: Sequence[str], rows: Sequence[str], numbers: Collection[str] = ()) -> str:
    """Return a table; empty without rows.

    Args:
        rows: the markup of the cells of each row.
        numbers: the headings of the columns that are aligned to the right.
    """
    head = "".join(
        tag("th", escape(text), scope="col", class_="number" if text in numbers else "")
        for text in headings
    )
    body = "".join(tag("tr", cells) for cells in rows)
    return tag("table", tag("thead", tag("tr", head)) + tag("tbody", body)) if rows else ""


def heading(text: str) -> str:
    """Return the heading of a group of rows."""
    return tag("h2", escape(text)) + "\n"


def not_drawn(count: int, noun: str) -> str:
    """Return the remark that some items are left out of a drawing.

    Example:
        >>> not_drawn(1, "later fault"), not_drawn(2, "later fault")
        ('1 later fault is not drawn', '2 later faults are not drawn')
    """
    if count == 1:
        return f"1 {noun} is not drawn"
    return f"{count} {noun}s are not drawn"
