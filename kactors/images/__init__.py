"""Container images on this machine: archives, folders, files of commands and stand-ins.

`load_images` reads them for a simulated cluster; `write_archive` makes an archive from a folder.
See docs/reference/images.md.
"""

from typing import TYPE_CHECKING

from kactors.images.errors import ImageError as ImageError
from kactors.interpreter.exports import export_on_demand

if TYPE_CHECKING:
    from kactors.images.image import Image as Image
    from kactors.images.image import Images as Images
    from kactors.images.loading import ImageSource as ImageSource
    from kactors.images.loading import load_images as load_images
    from kactors.images.stand_ins import HttpCall as HttpCall
    from kactors.images.stand_ins import StandIn as StandIn
    from kactors.images.writing import write_archive as write_archive
else:
    export_on_demand(__name__)
