"""The frame and the base stylesheet of every generated HTML page.

The colours are those of Okabe and Ito, which colour-blind people can distinguish. In dark mode they
are slightly lighter.

Source: Okabe and Ito, "Color Universal Design", 2008.
"""

from html import escape
from typing import Final

from kactors.console.redaction.documents import redact_markup
from kactors.console.terminal_text import printable

BASE_STYLE: Final = """:root { color-scheme: light dark;
  --page: #fff; --ink: #1b2330; --soft: #5c6778; --rule: #dfe4ec;
  --band: #f5f7fa; --good: #00734f; --bad: #b3261e; --bad-band: #fdecea; --good-band: #e7f5ef;
  --shade: #e69f00; --green: #009e73; --sky: #56b4e9; --orange: #e69f00; --blue: #0072b2;
  --red: #d55e00; --pink: #cc79a7; --yellow: #f0e442; --grey: #a3adba; --down: #333c4a;
  --pale: #b9dccf; --warn: #7a4b00; --warn-band: #fdf3dc; --fault: #efb73e; }
@media (prefers-color-scheme: dark) { :root { --page: #12161d; --ink: #e5eaf2; --soft: #98a4b6;
  --rule: #2a3240; --band: #1a202a; --good: #4fd1a1; --bad: #ff7d73; --bad-band: #3a1a1b;
  --good-band: #12302a; --green: #1fb88c; --sky: #6cc0f0; --blue: #4aa3df; --red: #f0803c;
  --pink: #dd92bb; --grey: #66717f; --down: #c4ccd8; --pale: #2c5a4c; --fault: #7d5a0c;
  --warn: #f3c25b; --warn-band: #33290f; } }
* { box-sizing: border-box; -webkit-print-color-adjust: exact; print-color-adjust: exact; }
body { margin: 0 auto; padding: 14px 24px 40px; max-width: 1700px; background: var(--page);
  color: var(--ink); font: 14px/1.45 system-ui, sans-serif; }
h1 { font-size: 24px; margin: 0; } h2 { font-size: 17px; margin: 24px 0 8px; }
code, pre { font: 12.5px ui-monospace, monospace; }
code { background: var(--band); padding: 2px 6px; border-radius: 4px; overflow-wrap: anywhere; }
pre { background: var(--band); padding: 12px; overflow-x: auto; border-radius: 6px; }
table { border-collapse: collapse; font-variant-numeric: tabular-nums; }
"""


def html_page(title: str, body: str, style: str = BASE_STYLE) -> str:
    """Return a page that needs no other file.

    Args:
        title: plain text.
        body: markup, in which the caller has escaped all text; it is redacted here.
        style: the whole stylesheet, which begins with `BASE_STYLE`.
    """
    return f"""<!doctype html>
<html lang="en"><head><meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>{escape(printable(title))}</title>
<style>{style}</style></head><body>
{redact_markup(body)}
</body></html>
"""
