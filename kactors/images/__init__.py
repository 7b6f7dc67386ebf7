"""Container images on this machine: archives, folders, files of commands and stand-ins.

`load_images` reads them for a simulated cluster; `write_archive` makes an archive from a folder.
See docs/reference/images.md.
"""

from kactors.images.errors import ImageError as ImageError
lazy from kactors.images.image import Image as Image
lazy from kactors.images.image import Images as Images
lazy from kactors.images.loading import ImageSource as ImageSource
lazy from kactors.images.loading import load_images as load_images
lazy from kactors.images.stand_ins import HttpCall as HttpCall
lazy from kactors.images.stand_ins import StandIn as StandIn
lazy from kactors.images.writing import write_archive as write_archive
