"""Container images on this machine: archives, folders, files of commands and stand-ins.

`load_images` reads them for a simulated cluster; `write_archive` makes an archive from a folder.
See docs/guides/images.md.
"""

from kactors.images.errors import ImageError
from kactors.images.image import Image, Images
from kactors.images.loading import ImageSource, load_images
from kactors.images.stand_ins import HttpCall, StandIn
from kactors.images.writing import write_archive

__all__ = [
    "HttpCall",
    "Image",
    "ImageError",
    "ImageSource",
    "Images",
    "StandIn",
    "load_images",
    "write_archive",
]
