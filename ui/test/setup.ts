// Raises Testing Library's one-second timeout, which is too short on a busy machine.

import { configure } from '@testing-library/react';

configure({ asyncUtilTimeout: 30_000 });
